package cluster

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// reads returns the text of a page.
func (c consoleCluster) reads(path string) string {
	c.t.Helper()
	_, markup := c.open(path)
	return textOf(markup)
}

func (c consoleCluster) matches(path, pattern string) {
	c.t.Helper()
	if text := c.reads(path); !regexp.MustCompile(pattern).MatchString(text) {
		c.t.Errorf("%s does not match %s: %s", path, pattern, text)
	}
}

func (c consoleCluster) killAndFence(id int32) {
	c.Kill(id)
	c.Await("the broker is fenced", func(img *metadata.Image) bool { return img.Broker(id).Fenced })
}

// sendTooLarge gets an error that a broker keeps in its memory.
func (c consoleCluster) sendTooLarge(topic string) {
	c.t.Helper()
	client := c.Client(kgo.ClientID("shop"), kgo.ProducerBatchMaxBytes(4<<20), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if client.ProduceSync(c.t.Context(), &kgo.Record{Topic: topic, Value: make([]byte, 1100_000)}).FirstErr() == nil {
		c.t.Fatal("the record was accepted")
	}
}

func TestValidationKnowsOnlyTheTimeSinceItWasSwitchedOn(t *testing.T) {
	withConsole(t, clustertest.Options{Nodes: 1}, func(_ *testing.T, c consoleCluster) {
		const page = "/ui/topics/orders/validation"
		set := func(key, value string) {
			c.must(ignoringValue(kadm.NewClient(c.Client()).AlterTopicConfigs(c.t.Context(), []kadm.AlterConfig{{Name: key, Value: &value}}, "orders")))
			pass(time.Second)
		}
		c.CreateTopic("orders", 1, 1, "schema.validation.action=report")
		c.write(c.Client(), "orders", 0, 7)
		pass(time.Minute)
		set("value.schema.validation", "id")
		c.shows(page, "No record was invalid or in doubt since validation was switched on, 1 s ago.")
		set("schema.validation.action", "reject")
		c.shows(page, "since validation was switched on, 2 s ago.")
		set("value.schema.subjects", "other")
		c.shows(page, "since validation was changed, 1 s ago.")
	})
}

func ignoringValue[T any](_ T, err error) error { return err }

func TestApplicationsOfATopicAfterItsLeadersRestart(t *testing.T) {
	testutil.OnlyInFull(t, "runs three brokers through a restart")
	withConsole(t, clustertest.Options{Nodes: 3}, func(_ *testing.T, c consoleCluster) {
		const page = "/ui/topics/orders/clients"
		c.CreateTopicOn("orders", [][]int32{{2, 1, 3}})
		shop := c.Client(kgo.ClientID("shop"))
		c.write(shop, "orders", 0, 100)
		reader := c.member("billing", "orders")
		c.consume(reader, 1)
		reader.Close()
		c.matches(page, `Counted since broker \d started.* shop [\d.]+ k?B .* billing [\d.]+ k?B `)

		c.killAndFence(2)
		c.write(shop, "orders", 0, 10)
		c.matches(page, `broker 2 is down.* shop at least \d+ B .* This list is unknown`)
		c.Start(2)
		c.matches(page, `complete only since broker 2 started, \d+ m?s ago.* shop at least \d+ B .* None since broker 2 started`)

		c.CreateTopic("younger", 1, 3)
		c.write(shop, "younger", 0, 1)
		c.matches("/ui/topics/younger/clients", `Counted since broker 2 started.* shop \d+ B `)
	})
}

func TestRemovedBrokerTakesItsCountsAlong(t *testing.T) {
	testutil.OnlyInFull(t, "runs three brokers for more than a minute")
	withConsole(t, clustertest.Options{Nodes: 3}, func(t *testing.T, c consoleCluster) {
		c.CreateTopicOn("orders", [][]int32{{1}})
		pass(time.Minute)
		c.killAndFence(3)
		c.must(ignoringValue(c.Node(1).Controller.UnregisterBroker(t.Context(), 3)))
		c.comesToShow("/ui/clients", "complete only since broker 3 was removed")
	})
}

func TestFindingThatARestartHasErasedIsNoAllClear(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	settings := []string{oneShareShard, "share.coordinator.state.topic.replication.factor=3"}
	withConsole(t, clustertest.Options{Nodes: 3, Settings: settings}, func(t *testing.T, c consoleCluster) {
		d := doctorCluster(c)
		worker := d.worker(map[string]string{"share.delivery.count.limit": "5", "share.release.backoff.mode": "off"})
		d.failAt(worker, 1)
		worker.Close()
		c.comesToShow("/ui/group?id=mailer", "has archived 1 record")
		leader := c.Image().Topic("jobs").Partitions[0].Leader
		shows := func(want string) {
			for _, page := range []string{"/ui/", "/ui/group?id=mailer"} {
				c.Eventually(page, func() error {
					_, markup := c.Node(leader%3+1).Do("GET", page, "")
					return clustertest.Contains(textOf(markup), "Archived jobs and expired locks of share groups: they are known only "+want)
				})
			}
		}
		c.Kill(leader)
		shows("on the brokers that responded")
		c.Start(leader)
		pass(11 * time.Minute)
		shows(fmt.Sprintf("since broker %d started, 11 min ago", leader))
		if report := d.report(); !strings.Contains(report, "unchecked: Archived jobs") || strings.Contains(report, "Errors of clients") {
			t.Errorf("the doctor reports:\n%s", report)
		}
	})
}

func TestLiveSaysWhichErrorsOfAnotherBrokerItHasMissed(t *testing.T) {
	testutil.OnlyInFull(t, "follows three brokers through a kill and a restart")
	withConsole(t, clustertest.Options{Nodes: 3}, func(t *testing.T, c consoleCluster) {
		c.CreateTopicOn("orders", [][]int32{{3}})
		until := c.followLive()
		if events := until(noNotices); strings.Contains(events, "may be missing") {
			t.Errorf("nothing was missed: %s", events)
		}
		c.sendTooLarge("orders")
		until("bytes, max.message.bytes is 1048588")
		c.Kill(3)
		until("Broker 3 is down, so its last errors may be missing")
		c.Start(3)
		until("Errors of broker 3 may be missing from")
	})
}

func TestThroughputIsALowerBoundAfterAKill(t *testing.T) {
	testutil.OnlyInFull(t, "writes to three brokers for 35 seconds")
	withConsole(t, clustertest.Options{Nodes: 3}, func(_ *testing.T, c consoleCluster) {
		c.CreateTopicOn("orders", [][]int32{{1, 2}, {3, 1}})
		shop := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
		for range 35 {
			c.write(shop, "orders", 0, 30)
			c.write(shop, "orders", 1, 20)
			pass(time.Second)
		}
		c.matches("/ui/", `Records written \d\d/s`)
		c.killAndFence(3)
		for _, page := range []string{"/ui/", "/ui/topics", "/ui/topics/orders"} {
			c.matches(page, `at least \d\d/s`)
		}
	})
}

var (
	// countedColumns are totals in the rows that have the column Seen, which all come from a broker's memory.
	countedColumns = []string{"Bytes", "Requests", "Connects", "Batches", "Times", "Records"}
	namesPeriod    = regexp.MustCompile(`since broker 3 started|Errors from before`)
	// presentState may get lower in a restart.
	presentState = regexp.MustCompile(`^(Leads|Leader|Coordinator|ISR|Replicas|Connections|Seen|Disks|Volume|Disks used|Fullest disks|\(state\))$`)
)

func TestNoPageCountsTheTimeBeforeARestart(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	pages := allPages(t)
	withConsole(t, clustertest.Options{Nodes: 3}, func(t *testing.T, c consoleCluster) {
		c.populate()
		c.reads("/ui/live") // lets the brokers record errors
		c.sendTooLarge("lonely")
		c.must(ignoringValue(kadm.NewClient(c.Client()).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{
			{Name: "schema.validation.action", Value: new("report")}, {Name: "value.schema.validation", Value: new("id")},
		}, "lonely", "orders")))
		pass(time.Second)
		shop := c.Client(kgo.ClientID("shop"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		c.write(shop, "lonely", 0, 1)
		c.write(shop, "orders", 0, 1)
		c.write(shop, "orders", 1, 1)
		pass(30 * time.Second) // until the rates are 0
		before := map[string]map[pageClaim]string{}
		for _, page := range pages {
			_, markup := c.open(page)
			before[page] = claimsOf(t, markup)
		}
		c.Kill(3)
		c.Start(3)
		pass(40 * time.Second)
		for _, page := range pages {
			c.checkPeriods(page, before[page])
		}
	})
}

func (c consoleCluster) checkPeriods(page string, before map[pageClaim]string) {
	c.t.Helper()
	_, markup := c.open(page)
	claims := claimsOf(c.t, markup)
	for at, now := range claims {
		was, existed := before[at]
		_, isCounted := claims[pageClaim{at.row, "Seen"}]
		why := ""
		switch {
		case now == "All is well":
			why = "reassures"
		case namesPeriod.MatchString(now), presentState.MatchString(at.column), strings.HasSuffix(now, "/s"), reassuring.MatchString(now):
		case isCounted && slices.Contains(countedColumns, at.column) && saysAmount.MatchString(now):
			why = "is an exact total"
		case !strings.HasPrefix(page, "/ui/live"): // its rows have no names
			why = saysDoubt(at, now, was, existed)
		}
		if why != "" {
			c.t.Errorf("%s %s: %s is %q, which %s", page, at.row, at.column, now, why)
		}
	}
	for at := range before {
		if _, stays := claims[at]; !stays && at.column != pageState && !namesPeriod.MatchString(textOf(markup)) {
			c.t.Errorf("%s has lost %s: %s, and names no period", page, at.row, at.column)
		}
	}
}
