package cluster

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregor-broker/gregor/tests/kit/commandtest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// prints waits until gregor group jobs prints something, as its result or as its error.
func (q *jobQueue) prints(flags, pattern string) {
	q.t.Helper()
	q.Eventually(pattern, func() error {
		out, errOut, err := commandtest.Run(q.t, q.Node(1), "", "group jobs mailer "+flags)
		if got := strings.Join(strings.Fields(fmt.Sprint(out, errOut, " ", err)), " "); !regexp.MustCompile(pattern).MatchString(got) {
			return fmt.Errorf("got %s", got)
		}
		return nil
	})
}

// leaveWaitingJobs has the offsets 0 and 1 wait for ten minutes, and finishes offset 2.
func (q *jobQueue) leaveWaitingJobs() (stopWorker func()) {
	q.alter("share.release.backoff.ms=600000")
	q.add("bad", 2)
	q.add("good", 1)
	stopWorker = q.start(func(job string) bool { return unlessBad(job) && (job != "slow0" || taking(time.Minute)(job)) })
	q.awaitDone("good", 1, time.Minute)
	q.awaitLag(2)
	return stopWorker
}

func TestOperatorSteersJobs(t *testing.T) {
	testutil.OnlyInFull(t, "runs a queue on three brokers through retries and a restart")
	withJobQueue(t, 3, func(t *testing.T, q *jobQueue) {
		q.CreateTopic("dlq.jobs", 1, 1, "errors.deadletterqueue.group.enable=true")
		q.alter("errors.deadletterqueue.topic.name=dlq.jobs", "errors.deadletterqueue.copy.record.enable=true")
		stop := q.leaveWaitingJobs()
		q.prints("--retry 1", "mailer 1 <nil>")
		q.awaitRuns("bad1", 2, 10*time.Second)
		q.add("slow", 1)
		q.prints("", `jobs 0 0 waiting 1 - 2000-\S+ jobs 0 1 waiting 2 - 2000-\S+ jobs 0 3 running 1 \S{20,} 2000-01-01T00:3\S+ <nil>`)
		q.prints("--cancel 0,2", "mailer 1 <nil>")
		if got := q.Read("dlq.jobs", 1); got[0] != "bad0" {
			t.Errorf("the dead-letter queue has %q", got)
		}
		stop()

		// Without a worker, the leader loads the state for the operator.
		q.add("new", 3)
		leader := q.Image().Topic("jobs").Partitions[0].Leader
		q.Stop(leader)
		q.Start(leader)
		q.prints("", `NEXT jobs 0 1 ready 2 - - jobs 0 4-6 ready 0 - - <nil>`)
		q.prints("--cancel 1,5 -t jobs -p 0", "mailer 2 <nil>")
		q.prints("-o json", `"first": ?4, ?"last": ?4,.*"first": ?6, ?"last": ?6,`)
		q.awaitLag(2)
		q.prints("-p 1", "no share group with offsets in such a partition")
		q.prints("--cancel all", "neither an offset nor a range")
	})
}

func TestOperatorTakesJobsFromAHungWorker(t *testing.T) {
	withJobQueue(t, 1, func(t *testing.T, q *jobQueue) {
		q.add("job", 1)
		q.start(func(string) bool { <-t.Context().Done(); return true })
		q.awaitRuns("job", 1, time.Minute)
		q.add("prefetched", 1) // franz-go keeps one fetch ahead of its application
		q.prints("", "jobs 0 (0-)?1 running")
		q.start(taking(0))
		q.prints("--retry all", "mailer 0 <nil>")
		q.Node(1).AwaitPage("/ui/group/jobs?id=mailer", `aria-label="Retry 0`, " of jobs-0 from their member?")
		q.prints("--retry 0-1", "mailer 2 <nil>")
		q.awaitDone("", 2, 20*time.Second)
		q.awaitLag(0)
	}, "http.address=127.0.0.1:0")
}

func TestConsoleSteersJobs(t *testing.T) {
	withJobQueue(t, 1, func(t *testing.T, q *jobQueue) {
		q.leaveWaitingJobs()
		n := q.Node(1)
		n.AwaitPage("/ui/group?id=mailer", `href="/ui/group/jobs?id=mailer"`)
		n.AwaitPage("/ui/group/jobs?id=mailer", `href="/ui/topics/jobs/records/0/1"`, "<td>waiting</td>", `aria-label="Cancel 0`)
		post := func(form string, wantStatus int) {
			t.Helper()
			status, page := n.Do(http.MethodPost, "/ui/group/jobs?id=mailer", form, "Content-Type", "application/x-www-form-urlencoded")
			if status/200 != wantStatus/200 {
				t.Errorf("%s: %d\n%s", form, status, page)
			}
		}
		post("action=retry&offsets=all", http.StatusOK)
		q.awaitRuns("bad", 4, 10*time.Second)
		post("action=cancel&offsets=all", http.StatusBadRequest)
		pass(5 * time.Second)
		post("action=cancel&offsets=0-1&topic=jobs&partition=0", http.StatusOK)
		n.AwaitPage("/ui/group/jobs?id=mailer", "All jobs are finished.")
	}, "http.address=127.0.0.1:0")
}

func TestJobsNeedThePermissionsOfTheGroup(t *testing.T) {
	withJobQueue(t, 1, func(t *testing.T, q *jobQueue) {
		stop := q.leaveWaitingJobs()
		const user = "User:ANONYMOUS"
		group, topic := func() *kadm.ACLBuilder { return kadm.NewACLs().Groups("mailer") }, func() *kadm.ACLBuilder { return kadm.NewACLs().Topics("jobs") }
		overHTTP := func(wantStatus int, want string) {
			t.Helper()
			if status, body := q.Node(1).Do(http.MethodGet, "/groups/jobs?group=mailer", ""); status != wantStatus || !strings.Contains(body, want) {
				t.Errorf("%d %s", status, body)
			}
		}
		q.allow(group(), "User:other", kadm.OpAll)
		q.allow(topic(), "User:other", kadm.OpAll)
		overHTTP(http.StatusForbidden, "lacks DESCRIBE on the group")
		q.allow(group(), user, kadm.OpDescribe)
		overHTTP(http.StatusNotFound, "no share group with offsets")
		q.prints("", "(?i)topic.* authoriz|authoriz.* topic")
		q.allow(topic(), user, kadm.OpDescribe)
		stop()
		q.prints("", "jobs 0 0")
		q.prints("--cancel 0", "lacks READ on the group")
		q.allow(group(), user, kadm.OpRead)
		q.prints("--retry all", "lacks READ on the topic jobs")
		q.allow(topic(), user, kadm.OpRead)
		q.prints("--cancel 0", "mailer 1 <nil>")
	}, withAuthorizer().Settings...)
}
