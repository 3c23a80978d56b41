package cluster

import (
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
	"github.com/gregor-broker/gregor/tests/kit/transcript"
)

func TestRefusedFormShowsWhatIsStored(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		u := startConsoleUser(t, c)
		u.grant(topicRight(metadata.ACLAll, "t"), clusterRight(metadata.ACLAll))
		u.sends("/ui/topics/t/settings", "key=retention.ms&value=1+Week", "604800000 ")
		u.node.Controller.AlterConfigs(t.Context(), []metadata.ConfigAlteration{{
			Resource: metadata.ConfigResource{Type: metadata.ConfigBroker},
			Ops:      []metadata.ConfigOp{{Key: "topic.rule.keep", Value: new("topics:t deny:shorten")}},
		}}, false)
		page := u.sends("/ui/topics/t/settings", "key=retention.ms&value=3+Days", "Nothing was changed", `value="3 Days"`, ">604800000 ")
		if n := strings.Count(page, "3 Days"); n != 1 {
			t.Errorf("the refused value is shown %d times", n)
		}
		u.sends("/ui/topics/t/settings", "key=retention.ms&value=1+month", "“1 month” is no value for retention.ms", `value="1 month"`)
		u.sends("/ui/topics/t/partitions", "count=many", "Nothing was changed", `value="many"`)
		u.sends("/ui/topics/t/delete", "confirm=tt", "Nothing was changed", `value="tt"`, `href="?edit=segment.ms"`)
		u.sees("/ui/topics/t/delete?edit=segment.ms", `name="key" value="segment.ms"`)
		u.sees("/ui/brokers/1/maintain?all=1", "All settings</h2>")

		const validation = "/ui/topics/t/validation"
		u.sends(validation, "schema.validation.action=report&value.schema.validation=none", "Nothing was changed: Choose a level", "Now: off")
		u.store(topicRight(metadata.ACLAlterConfigs, "t").entry(metadata.ACLDeny))
		u.sends(validation, "schema.validation.action=reject&value.schema.validation=id&value.schema.subjects=s",
			"Nothing was changed", "This topic has no schema validation", "Now: off", `"reject" selected`, `"id" selected`, `value="s"`)
	})
}

func TestNewTopicHasARetention(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		u := startConsoleUser(t, c)
		u.grant(topicRight(metadata.ACLAll, "n"))
		u.sends("/ui/new-topic", "name=n&retention=3m", "“3m” is no value for retention.ms", `value="3m"`)
		u.sends("/ui/new-topic", "name=n&retention=7", "The retention needs a unit", `value="7"`)
		u.sends("/ui/new-topic", "name=n&retention=-1&settings=retention.ms=5", "two values for retention.ms")
		u.sends("/ui/new-topic", "name=n&retention=1+week&settings=retention.ms=5", "two values for retention.ms")
		u.sends("/ui/new-topic", "name=n&retention=3+Days&settings=retention.bytes=2+gb", "was created")
		if got := u.node.Image().Topic("n").Configs; got["retention.ms"] != "259200000" || got["retention.bytes"] != "2000000000" {
			t.Errorf("the topic has %v", got)
		}
	})
}

func TestConsoleKeepsTheClustersOwnTopics(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		u := startConsoleUser(t, c)
		u.grant(topicRight(metadata.ACLAll, "*"), right{metadata.ACLAll, metadata.ACLGroup, "*"})
		u.sends("/ui/new-schema", `subject=s&schema="int"`, "is registered")
		u.node.Produce("t", "a")
		if err := u.node.Client(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit()).PollFetches(t.Context()).Err(); err != nil {
			t.Fatal(err)
		}
		for _, topic := range []string{metadata.SchemasTopic, metadata.OffsetsTopic} {
			u.sends("/ui/topics/"+topic+"/delete", "confirm="+topic, "Nothing was changed", "is protected")
			u.sends("/ui/topics/"+topic+"/empty", "confirm="+topic, "Nothing was changed")
		}
	})
}

func TestChangeOfAQuotaLeavesOneQuota(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		u := startConsoleUser(t, c)
		u.grant(clusterRight(metadata.ACLAll))
		const quota = "/ui/access/quota"
		u.sends(quota, "user=alice&ip=192.0.2.7&key=connection_creation_rate&value=1", "cannot also name a user")
		change := u.address(u.sends(quota, "user=alice&key=producer_byte_rate&value=10+MB/s", "producer_byte_rate = 10000000"), quota+"?")
		u.sees(change, `value="alice" readonly`, `name="change" value="producer_byte_rate"`)
		u.sends(quota, "user=alice&key=request_percentage&value=50", "was applied")
		u.sends(change, "key=request_percentage&value=5", "Nothing was changed", "in its own row")
		if page := u.sends(change, "key=consumer_byte_rate&value=5", "consumer_byte_rate = 5", "request_percentage = 50"); strings.Contains(page, "producer_byte_rate =") {
			t.Error("the old limit is still there")
		}
	})
}

func TestSubjectReturnsToTheDefaultCompatibility(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		u := startSchemaUser(t, c)
		const level = "/ui/schema/level?subject=s"
		u.sends("/ui/new-schema", `subject=s&schema="int"`, "<dd>backward ", "inherited from the default")
		u.sends(level, "level=BACKWARD", "set for this subject", "selected>BACKWARD<")
		u.sends("/ui/schemas/level", "level=FULL", "now full")
		u.sends(level, "level=", "<dd>full ", "inherited from the default", "The default: FULL")
		u.sends(level, "level=", "Nothing needed to change")

		wantRegistry(t, u.node, "PUT", "/config/s", map[string]any{"compatibility": "NONE", "normalize": true}, http.StatusOK)
		u.sends(level, "level=", "<dd>full ", "the same as the default")
		if config := wantRegistry(t, u.node, "GET", "/config/s", nil, http.StatusOK); !strings.Contains(config, `"normalize":true`) {
			t.Errorf("the subject has lost its other settings: %s", config)
		}
	})
}

func TestSchemaFormsSayWhatHappened(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		u := startSchemaUser(t, c)
		for kind, schema := range map[string]string{"AVRO": "{", "JSON": "{", "PROTOBUF": "message"} {
			if page := u.sends("/ui/new-schema", "subject=s&kind="+kind+"&schema="+schema, "Nothing was changed"); strings.Count(page, `class="note`) != 1 {
				t.Errorf("a syntax error of %s is not shown once in\n%s", kind, page)
			}
		}
		u.sends("/ui/new-schema", `subject=s&schema="int"`, "is registered")
		u.sends("/ui/new-schema", `subject=s&schema="long"`, "Version 2")
		u.sees("/ui/schema?subject=s&since=1", "adds <strong>1 line</strong> and removes <strong>1 line</strong>")
		const remove = "/ui/schema/delete?subject=s"
		u.sends(remove, "confirm=s&version=2", "The version was deleted.")
		u.sends(remove, "confirm=s&version=2", "Nothing was changed: The version was deleted already.")
		u.sends(remove, "confirm=s", "All versions of the subject were deleted.")
		u.sends(remove, "confirm=s", "Nothing was changed: The subject was deleted already.")

		u.sends("/ui/new-schema", `subject=:.team:state&schema={"type":"enum","name":"State","symbols":["ON"]}`, "is registered")
		page := u.sends("/ui/new-schema", `subject=:.team:lamp&references=State=state:1&schema=["State"]`, "Refers to")
		u.sees(u.address(page[strings.Index(page, "Refers to"):], "/ui/schema?"), "<h1>:.team:state</h1>")
	})
}

func TestLeaderIsLostDuringAPurge(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 3, Voters: 3, Settings: []string{"http.address=127.0.0.1:0"}}, func(t *testing.T, c *clustertest.Cluster) {
		c.CreateTopicOn("t", [][]int32{{1, 2}, {3, 2}})
		cl := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
		if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}, &kgo.Record{Topic: "t", Partition: 1}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		u := consoleUser{&guarded{Client: &transcript.Client{T: t}, node: c.Node(1)}}
		c.Unplug(3)
		u.sends("/ui/topics/t/empty", "confirm=t", "only partly applied", "Applied: t-0. Unknown: t-1.")
		c.Node(1).Await("another leader", func(img *metadata.Image) bool { return img.Topic("t").Partitions[1].Leader == 2 })
		u.sees("/ui/topics/t/records/1/0", "Copy link")
		u.sends("/ui/topics/t/empty", "confirm=t", "All records were deleted")
		for _, record := range []string{"0/0", "1/0"} {
			u.sees("/ui/topics/t/records/"+record, "has no records now")
		}
	})
}

func TestLoginLinksAndSessionsExpire(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { // clustertest.Run would end the test after 20 minutes
		c := clustertest.New(t, clustertest.Options{})
		t.Cleanup(c.StopAll)
		b := newConsoleBrowser(t, c, clustertest.StartWithLogin(t, c, "console.login.link=on"))
		newLink := func() string {
			b.post("/ui/login/link", "", "The log has a link")
			lines := c.Logged(`/ui/login\?link=`)
			return regexp.MustCompile(`link=[\w-]+`).FindString(lines[len(lines)-1])
		}
		link := newLink()
		time.Sleep(10 * time.Minute)
		b.post("/ui/login", link, "no longer valid")
		link = newLink()
		time.Sleep(9 * time.Minute)
		b.post("/ui/login", link, "Log out")

		if !testutil.Full() {
			return // a session lasts twelve hours, which take a second to simulate
		}
		// Without their age, the browser keeps the cookies, so that the broker has to end the session.
		console := &url.URL{Scheme: "http", Host: b.node.HTTPAddr(), Path: "/ui/"}
		b.client.Jar.SetCookies(console, b.client.Jar.Cookies(console))
		time.Sleep(12*time.Hour - time.Minute)
		if !b.loggedIn() {
			t.Error("the session has ended early")
		}
		time.Sleep(time.Minute)
		b.post("/ui/new-topic", "name=late", "Log in first")
	})
}
