package cluster

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/netstore"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// routeSamples fill in the parts of a route, and routeQueries the parameters that a page needs.
var (
	routeSamples = map[string][]string{
		"{topic}": {"orders", "lonely", "safe"}, "{broker}": {"1", "3"}, "{partition}": {"0"}, "{offset}": {"0"}, "{$}": {""},
	}
	routeQueries = map[string][]string{
		"/ui/group":       {"?id=group-0", "?id=group-1", "?id=group-2", "?id=running"},
		"/ui/group/reset": {"?id=group-0", "?id=group-1", "?id=group-2"},
		"/ui/group/jobs":  {"?id=queue-0", "?id=queue-1", "?id=queue-2"},
		"/ui/groups":      {"", "?state=Empty", "?sort=lag"},
		"/ui/client":      {"?name=shop"},
		"/ui/schema":      {"?subject=orders-value"},
	}
	// otherRoutes say nothing about the cluster, or are no pages.
	otherRoutes = []string{
		"/ui/assets/{file}", "/ui/docs/{page...}", "/ui/live/events", "/ui/login",
		"/ui/topics/{topic}/download", "/ui/topics/{topic}/records/{partition}/{offset}/value",
	}
)

// allPages has addresses for each route that the console's source has.
func allPages(t *testing.T) (pages []string) {
	t.Helper()
	files, _ := filepath.Glob("../../console/*.go") // the pattern is good
	for _, file := range slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, route := range regexp.MustCompile(`"GET (/ui/[^"]+)"`).FindAllStringSubmatch(string(source), -1) {
			if !slices.Contains(otherRoutes, route[1]) {
				pages = append(pages, addressesOf(route[1])...)
			}
		}
	}
	if !slices.Contains(pages, "/ui/") {
		t.Fatalf("the routes were not found: %q", pages)
	}
	return pages
}

func addressesOf(route string) (addresses []string) {
	for part, samples := range routeSamples {
		if strings.Contains(route, part) {
			for _, sample := range samples {
				addresses = append(addresses, addressesOf(strings.Replace(route, part, sample, 1))...)
			}
			return addresses
		}
	}
	if routeQueries[route] == nil {
		return []string{route}
	}
	for _, query := range routeQueries[route] {
		addresses = append(addresses, route+query)
	}
	return addresses
}

// populate gives broker 3 the only replica of a part of everything. The groups have a lag of 90 + 190 + 290 in orders.
func (c consoleCluster) populate() {
	c.CreateTopicOn("orders", [][]int32{{3}, {1}, {2}})
	c.CreateTopicOn("lonely", [][]int32{{3}})
	c.CreateTopicOn("safe", [][]int32{{1, 2, 3}})
	shop := c.Client(kgo.ClientID("shop"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	offsets := kadm.Offsets{}
	for p := range int32(3) {
		c.write(shop, "orders", p, 100*int(p+1))
		offsets.AddOffset("orders", p, 10, -1)
	}
	c.write(shop, "lonely", 0, 5)
	c.write(shop, "safe", 0, 5)
	for i := range 3 { // one for each coordinator
		c.must(kadm.NewClient(shop).CommitAllOffsets(c.t.Context(), fmt.Sprint("group-", i), offsets))
		ledger := c.Client(kgo.ClientID("ledger"), kgo.TransactionalID(fmt.Sprint("tx-", i)), kgo.TransactionTimeout(15*time.Minute))
		c.must(ledger.BeginTransaction())
		c.write(ledger, "safe", 0, 1)
	}
	c.consume(c.member("running", "lonely"), 1)
	for i, topic := range []string{"orders", "lonely", "safe"} {
		c.startQueue(fmt.Sprint("queue-", i), topic)
	}
	c.post("/ui/new-schema", "subject=orders-value&type=AVRO&schema=%22string%22")

	address := clustertest.ClientIP + ":9092"
	source := c.Standalone("listeners=PLAINTEXT://" + address)
	source.CreateTopic("mirrored", 3, 1)
	source.Produce("mirrored", "a")
	link := fmt.Sprintf(`{"name":"old","servers":[%q],"topics":"mirrored","groups":"none","noAccess":true}`, address)
	if status, answer := c.Node(1).Do(http.MethodPost, "/follow", link, "Content-Type", "application/json"); status != http.StatusOK {
		c.t.Fatalf("the link: %d %s", status, answer)
	}
	pass(2 * time.Minute) // until the rates are 0
}

// startQueue leaves a share group without members, which has all jobs of partition 0 before it.
func (c consoleCluster) startQueue(group, topic string) {
	resp, err := clustertest.AskCoordinator(c.t, c.Client(), group, &kmsg.AlterShareGroupOffsetsRequest{
		GroupID: group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{}}}},
	})
	c.must(err)
	c.must(kerr.ErrorForCode(resp.(*kmsg.AlterShareGroupOffsetsResponse).ErrorCode))
}

type outage struct {
	settings []string
	begin    func(consoleCluster)
	// known matches "PAGE ROW: COLUMN" of the claims that are true in spite of doubt.
	known string
	// shown has texts that some pages must have.
	shown map[string][]string
}

// alwaysKnown are the brokers that respond, what changes by itself, and the rows of Live, which have no names.
const alwaysKnown = `Broker [12]: State$|^/ui/brokers/1/ .*: \(state\)$|: (Seen|Disks|Volume|Disks used|Fullest disks|Requests|Rate)$|^/ui/live .*: Offset$`

var outages = map[string]outage{
	"a broker hangs": {
		settings: []string{"failure.detector.timeout.ms=0", "broker.session.timeout.ms=900000", "replica.lag.time.max.ms=900000"},
		begin:    func(c consoleCluster) { c.Unplug(3) },
		known:    `(orders/partitions Partition [12]|Topic _schemas): State$`,
		shown: map[string][]string{
			"/ui/":        {"Broker 3 did not respond", "Brokers up at least 2 of 3", "Broker 3 Does not respond", "Groups at least"},
			"/ui/groups":  {"at least 480"},
			"/ui/clients": {"shop"},
			// The wait for broker 3 does not shorten the list.
			"/ui/topics/orders": {"50 records", "orders-0 cannot be read"},
		},
	},
	"a broker is dead": {
		begin: func(c consoleCluster) {
			c.Kill(3)
			c.Await("broker 3 is fenced", func(img *metadata.Image) bool { return img.Broker(3).Fenced })
			pass(20 * time.Second)
		},
		known: `(orders/partitions Partition [12]|Topic _schemas): State$|: (Brokers up|Leads|Leader|ISR)$`,
		shown: map[string][]string{
			"/ui/":           {"Brokers up 2 of 3", "Broker 3 Down", "a lag of at least 480", "Groups at least"},
			"/ui/groups":     {"at least 480", "Some groups are missing"},
			"/ui/topics":     {"at least 500"},
			"/ui/brokers":    {"cannot be healed"},
			"/ui/brokers/3/": {"The settings are unknown"},

			"/ui/topics/lonely": {"This list is unknown now. lonely-0 cannot be read"},
		},
	},
	"the quorum is lost": {
		begin: func(c consoleCluster) {
			c.Unplug(2)
			c.Network.Unplug(netstore.IP)
			c.Kill(3)
			pass(20 * time.Second)
		},
		shown: map[string][]string{
			"/ui/":           {"reaches no quorum", "Brokers up at least 1 of 3", "Broker 2 Does not respond", "Broker 3 Does not respond"},
			"/ui/partitions": {"This list is unknown"},
			"/ui/access":     {"reaches no quorum"},
		},
	},
}

func TestNoPageClaimsWhatItDoesNotKnow(t *testing.T) {
	testutil.OnlyInFull(t, "opens each page before and during three outages")
	pages := allPages(t)
	for name, o := range outages {
		t.Run(name, func(t *testing.T) {
			settings := append([]string{"offsets.topic.replication.factor=1", "transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1", "balancer.mode=heal", oneShareShard}, o.settings...)
			withConsole(t, clustertest.Options{Nodes: 3, Settings: settings}, func(t *testing.T, c consoleCluster) {
				c.populate()
				healthy := map[string]map[pageClaim]string{}
				for _, page := range pages {
					status, markup := c.open(page)
					if status != http.StatusOK || strings.Contains(markup, `">unknown<`) || strings.Contains(markup, ">at least<") {
						t.Errorf("before the outage, %s has the status %d: %s", page, status, textOf(markup))
					}
					healthy[page] = claimsOf(t, markup)
				}
				o.begin(c)
				for _, page := range pages {
					c.checkClaims(page, healthy[page], o)
				}
			})
		})
	}
}

func (c consoleCluster) checkClaims(page string, healthy map[pageClaim]string, o outage) {
	c.t.Helper()
	began := time.Now()
	status, markup := c.open(page)
	text := textOf(markup)
	switch {
	case time.Since(began) > 6*time.Second:
		c.t.Errorf("%s took %v", page, time.Since(began))
	case strings.Contains(text, "Broker 1 did not respond"), o.settings != nil && strings.Contains(text, "Broker 2 did not respond"):
		c.t.Errorf("%s blames a healthy broker: %s", page, text)
	case !strings.Contains(markup, "</html>"), status == http.StatusNotFound:
		c.t.Errorf("%s has the status %d: %s", page, status, text)
	}
	if err := clustertest.Contains(text, o.shown[page]...); err != nil {
		c.t.Errorf("%s: %v", page, err)
	}
	known := regexp.MustCompile(strings.TrimSuffix(alwaysKnown+"|"+o.known, "|"))
	for at, now := range claimsOf(c.t, markup) {
		before, existed := healthy[at]
		place := fmt.Sprintf("%s %s: %s", page, at.row, at.column)
		if why := saysDoubt(at, now, before, existed); why != "" && !known.MatchString(place) {
			c.t.Errorf("%s is %q, which %s", place, now, why)
		}
	}
}

func TestGroupWithoutACoordinatorIsUnknownToItsForms(t *testing.T) {
	withConsole(t, clustertest.Options{Nodes: 3, Settings: []string{"offsets.topic.replication.factor=1"}}, func(t *testing.T, c consoleCluster) {
		c.CreateTopicOn("orders", [][]int32{{1}})
		offsets := kadm.Offsets{}
		offsets.AddOffset("orders", 0, 0, -1)
		admin := kadm.NewClient(c.Client())
		var group string
		for i := range 3 { // one for each coordinator
			name := fmt.Sprint("group-", i)
			c.must(admin.CommitAllOffsets(t.Context(), name, offsets))
			if admin.FindGroupCoordinators(t.Context(), name)[name].NodeID == 3 {
				group = name
			}
		}
		c.Kill(3)
		c.comesToShow("/ui/group?id="+group, "it has no coordinator")
		c.shows("/ui/group/reset?id="+group, "The state of this group is unknown")
		for _, path := range []string{"/ui/group/reset", "/ui/group/delete"} {
			status, markup := c.Node(1).Do(http.MethodPost, path, "to=start&id="+group, "Content-Type", "application/x-www-form-urlencoded")
			if text := textOf(markup); status != http.StatusServiceUnavailable || !strings.Contains(text, "Nothing was changed: The state of this group is unknown") {
				t.Errorf("%s has the status %d: %s", path, status, text)
			}
		}
	})
}
