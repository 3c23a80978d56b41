package cluster

import (
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/commandtest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// asks fails unless a form gets a question with some texts.
func (c consoleCluster) asks(path, form string, parts ...string) {
	c.t.Helper()
	_, markup := c.Node(1).Do(http.MethodPost, path, form, "Content-Type", "application/x-www-form-urlencoded")
	if err := clustertest.Contains(textOf(markup), append(parts, "Nothing was changed yet")...); err != nil {
		c.t.Errorf("%s %s: %v", path, form, err)
	}
}

// confirms fails unless a form leads to a page with some texts.
func (c consoleCluster) confirms(path, form string, parts ...string) {
	c.t.Helper()
	if err := clustertest.Contains(c.post(path, form), parts...); err != nil {
		c.t.Errorf("%s %s: %v", path, form, err)
	}
}

const reminders = "/ui/topics/reminders"

// withReminders has two due records and three that wait for an hour, on another broker than the console's.
func withReminders(t *testing.T, test func(t *testing.T, c consoleCluster, due string), settings ...string) {
	withConsole(t, clustertest.Options{Nodes: 2, Settings: settings}, func(t *testing.T, c consoleCluster) {
		c.CreateTopicOn("reminders", [][]int32{{2}})
		c.Produce("reminders", "early", "early")
		c.post(reminders+"/settings", "key=delivery.delay.ms&value=1h")
		c.Node(2).AwaitPage(reminders, "This topic has a delay")
		pass(time.Until(time.Now().Truncate(time.Minute).Add(time.Minute)))
		due := time.Now().UTC().Add(time.Hour).Format("2006-01-02 15:04")
		c.Produce("reminders", "later-0", "later-1", "later-2")
		test(t, c, due)
	})
}

func TestSettingsPageHasEveryKey(t *testing.T) {
	withConsole(t, clustertest.Options{Nodes: 1, Settings: []string{"log.write.caching=true"}}, func(_ *testing.T, c consoleCluster) {
		c.CreateTopic("reminders", 1, 1)
		rows := []string{"write.caching true configuration file", "delivery.delay.ms 0 default"}
		for _, key := range config.TopicKeys() {
			if !key.Internal {
				rows = append(rows, " "+key.Name+" ")
			}
		}
		c.shows(reminders+"/settings", rows...)
		c.shows(reminders+"/settings?edit=delivery.delay.ms", "Consumers and share groups get each record this long after")
		c.confirms(reminders+"/settings", "key=delivery.delay.ms&value=5+min", "delivery.delay.ms has changed from the default 0 to 300000 (5 min).",
			"message.timestamp.type has changed from the default CreateTime to the default LogAppendTime.")
	})
}

func TestWaitingRecordsAreShownWithTheirDueTime(t *testing.T) {
	withReminders(t, func(t *testing.T, c consoleCluster, due string) {
		for _, query := range []string{"?q=later-1", "?q=later-1&order=oldest", "?order=oldest&at=30s&q=later"} {
			c.shows(reminders+query, "due "+due, "later-1")
		}
		c.shows(reminders+"?q=none", "Looked at 5 records", "100% of the topic")
		if _, list := c.open(reminders); strings.Count(list, `class="tag due"`) != 3 {
			t.Errorf("not just the waiting records are marked: %s", textOf(list))
		}
		c.shows(reminders+"/records/0/4", "Waits until "+due, "later-2")
		_, file := c.open(reminders + "/download")
		if strings.Count(file, "\n") != 5 || strings.Count(file, `"due":"`+strings.Replace(due, " ", "T", 1)) != 3 {
			t.Errorf("the download is %s", file)
		}
		c.CreateTopic("copy", 1, 1)
		if _, says, err := commandtest.Run(t, c.Node(1), file, "produce copy --input json"); err != nil || c.Read("copy", 5)[4] != "later-2" {
			t.Errorf("the import: %v\n%s", err, says)
		}
		if _, live := c.open("/ui/live?topic=reminders"); strings.Contains(live, "later") {
			t.Error("Live shows a record before it is due")
		}

		c.confirms(reminders+"/write", "value=by-hand", "offset 5 of partition 0 . Consumers get it at "+due)
		c.shows(reminders+"/records/0/5", "by-hand")

		producer := c.Client(kgo.TransactionalID("remind"))
		c.must(producer.BeginTransaction())
		c.write(producer, "reminders", 0, 1)
		c.must(producer.EndTransaction(t.Context(), kgo.TryAbort))
		c.comesToShow(reminders+"/records/0/6", "Waits until", "in a transaction aborted")
	})
}

func TestWaitingRecordsNeedThePermissionToRead(t *testing.T) {
	testutil.OnlyInFull(t, "opens five pages on each broker")
	withReminders(t, func(t *testing.T, c consoleCluster, _ string) {
		_, err := kadm.NewClient(c.Client()).CreateACLs(t.Context(), kadm.NewACLs().Topics("reminders").ResourcePatternType(kadm.ACLPatternLiteral).
			Allow("User:ANONYMOUS").AllowHosts().Operations(kadm.OpWrite, kadm.OpAlterConfigs))
		c.must(err)
		const denial = "You need the permission “read” on the topic reminders"
		for _, n := range c.Nodes() {
			n.AwaitPage(reminders, denial)
			for _, page := range []string{"", "?q=later", "/download", "/records/0/4", "/records/0/4/value"} {
				if _, markup := n.Do(http.MethodGet, reminders+page, ""); strings.Contains(markup, "later-") || !strings.Contains(markup, denial) {
					t.Errorf("%s on broker %d: %s", page, n.ID(), textOf(markup))
				}
			}
		}
		c.asks(reminders+"/validation", "value.schema.validation=json", "was not tried on all of the newest records", denial)
	}, append(openUntilAnACL, "super.users=User:nobody")...)
}

func TestEachActionNamesTheWaitingRecordsFirst(t *testing.T) {
	testutil.OnlyInFull(t, "runs a cluster for more than half a minute")
	withReminders(t, func(t *testing.T, c consoleCluster, _ string) {
		const three = "3 waiting records would be "
		for _, action := range []string{"/empty", "/delete"} {
			c.asks(reminders+action, "confirm=reminders", three+"deleted before any consumer could read them: offsets 2 to 4 of reminders-0.")
		}
		for _, form := range []string{"reset=1", "value=0"} {
			c.asks(reminders+"/settings", "key=delivery.delay.ms&"+form, three+"delivered at once: offsets 2 to 4 of reminders-0.")
		}
		c.confirms(reminders+"/settings", "key=delivery.delay.ms&value=0&answer=no", "3 records wait")
		c.confirms(reminders+"/settings", "key=delivery.delay.ms&value=50+min", "The setting was applied", "3 records wait")
		pass(30 * time.Second)
		c.Produce("reminders", "latest")
		c.asks(reminders+"/settings", "key=delivery.delay.ms&value=20s", three+"delivered at once: offsets 2 to 4 of reminders-0.")
		c.confirms(reminders+"/settings", "key=delivery.delay.ms&value=20s&answer=yes", "The setting was applied")
		c.comesToShow(reminders, "1 record waits")
		c.asks(reminders+"/empty", "confirm=reminders", "1 waiting record would be deleted", "offset 5 of reminders-0")
		c.confirms(reminders+"/empty", "confirm=reminders&answer=yes", "The first offset of reminders-0 has changed from 0 to 6.")
		c.confirms(reminders+"/empty", "confirm=reminders", "Nothing needed to change.")

		c.Stop(2)
		c.asks(reminders+"/delete", "confirm=reminders", "It is unknown whether records wait in reminders-0.")
	})
}

func (q *jobQueue) console() consoleCluster { return consoleCluster{q.Cluster, q.t} }

func TestQueueIsAsFarBehindAsItsOldestJob(t *testing.T) {
	withJobQueue(t, 1, func(t *testing.T, q *jobQueue) {
		q.add("bad", 1)
		q.start(unlessBad)
		for range 13 {
			q.add("good", 10)
			pass(10 * time.Second)
		}
		c := q.console()
		c.comesToShow("/ui/group?id=mailer", "mailer Failing jobs", "Behind 2 min", "Offsets: 0, with up to")
		c.shows("/ui/groups", "2 min")
		c.shows(c.linkOn("/ui/group?id=mailer", "Offset 0 of jobs-0"), "bad0")
		if _, markup := c.open("/ui/group/jobs?id=mailer"); !regexp.MustCompile(`jobs 0 0 \w+ ([5-9]|\d\d) `).MatchString(textOf(markup)) {
			t.Errorf("the job's offset and deliveries are missing: %s", textOf(markup))
		}
	}, "http.address=127.0.0.1:0")
}

func TestFindingAboutAJobThatWasGivenUp(t *testing.T) {
	withJobQueue(t, 1, func(t *testing.T, q *jobQueue) {
		q.alter("errors.deadletterqueue.topic.name=dlq.jobs", "share.delivery.count.limit=2")
		q.add("good", 1)
		q.add("bad", 1)
		q.start(unlessBad)
		c, page := q.console(), "/ui/group?id=mailer"
		c.comesToShow(page, "cannot use its dead-letter queue for 1 job", "dlq.jobs does not exist")
		if _, markup := c.open(page); strings.Contains(markup, "for its dead-letter queue") {
			t.Errorf("a finding has the job in a queue that does not exist: %s", textOf(markup))
		}
		q.CreateTopic("dlq.jobs", 1, 1, "errors.deadletterqueue.group.enable=true")
		q.Read("dlq.jobs", 1)
		c.comesToShow(page, "has given up 1 record of jobs for its dead-letter queue", "The dead-letter queue is dlq.jobs.")
		c.shows(c.linkOn(page, "Offset 1 of jobs-0"), "bad0")
	}, "http.address=127.0.0.1:0")
}

func TestConsoleResetsAShareGroup(t *testing.T) {
	withJobQueue(t, 3, func(_ *testing.T, q *jobQueue) {
		q.leaveWaitingJobs()()
		c := q.console()
		c.comesToShow("/ui/group?id=mailer", "No member is connected", "Lag 2 records")
		c.shows("/ui/group/reset?id=mailer&to=shift&value=1", "has no position to move from")
		c.confirms("/ui/group/reset", "id=mailer&to=start", "The offsets were set. The offset in jobs-0 was replaced.", "Lag 3 records")
		c.confirms("/ui/group/reset", "id=mailer&to=offset&value=2", "The offset in jobs-0 has changed from 0 to 2.", "Lag 1 record")
		c.shows("/ui/group/jobs?id=mailer", "jobs 0 2 ready 0")
		q.start(unlessBad)
		q.awaitRuns("good", 2, time.Minute)
		q.awaitLag(0)
	}, "http.address=127.0.0.1:0")
}

func TestRecordPagesOfAPartitionWithoutALeader(t *testing.T) {
	withConsole(t, clustertest.Options{Nodes: 3}, func(t *testing.T, c consoleCluster) {
		c.CreateTopicOn("orders", [][]int32{{2}, {3}})
		const orders = "/ui/topics/orders"
		for _, p := range []string{"0", "1"} {
			c.confirms(orders+"/write", "value=in-"+p+"&p="+p, "offset 0 of partition "+p)
			c.shows(orders+"/records/"+p+"/0", "in-"+p)
			c.shows(orders+"/records/"+p+"/0/value", "in-"+p)
		}
		c.Stop(3)
		c.comesToShow(orders, "in-0", "orders-1 cannot be read: it has no leader")
		c.shows(orders+"/download", "in-0", `"incomplete":true`, "orders-1 cannot be read")
		for _, page := range []string{"/records/1/0", "/records/1/0/value"} {
			if status, markup := c.open(orders + page); status != http.StatusServiceUnavailable || !strings.Contains(markup, "it has no leader") {
				t.Errorf("%s has the status %d: %s", page, status, textOf(markup))
			}
		}
		c.asks(orders+"/validation", "value.schema.validation=id", "was not tried on all of the newest records. orders-1 cannot be read", "would reject 1 of")
	})
}
