package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// jobQueue is the topic jobs, with workers in the share group mailer.
type jobQueue struct {
	doctorCluster
	mu sync.Mutex
	// runs counts how often each job was begun, and done how often it has succeeded.
	runs, done map[string]int
}

func withJobQueue(t *testing.T, nodes int32, test func(*testing.T, *jobQueue), settings ...string) {
	withDoctor(t, doctorNodes(nodes, append(settings, oneShareShard)...), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("jobs", 1, int16(nodes))
		test(t, &jobQueue{doctorCluster: c, runs: map[string]int{}, done: map[string]int{}})
	})
}

func (q *jobQueue) alter(settings ...string) {
	configure(q.t, q.Client(), kmsg.ConfigResourceTypeGroupConfig, "mailer", settings...)
}

func (q *jobQueue) add(prefix string, count int) {
	var records []*kgo.Record
	for i := range count {
		records = append(records, &kgo.Record{Topic: "jobs", Value: fmt.Append(nil, prefix, i)})
	}
	q.must(nil, q.Client(kgo.ProducerBatchMaxBytes(4096)).ProduceSync(q.t.Context(), records...).FirstErr())
}

// start runs a worker, which releases the jobs for which work returns false.
func (q *jobQueue) start(work func(job string) bool) (stop func()) {
	client := q.Client(kgo.ShareGroup("mailer"), kgo.ConsumeTopics("jobs"))
	ctx, cancel := context.WithCancel(q.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil {
			for _, r := range client.PollFetches(ctx).Records() {
				job := string(r.Value)
				q.count(q.runs, job)
				if work(job) {
					r.Ack(kgo.AckAccept)
					q.count(q.done, job)
				} else {
					r.Ack(kgo.AckRelease)
				}
			}
		}
	})
	stop = func() { cancel(); running.Wait(); client.Close() }
	q.t.Cleanup(stop)
	return stop
}

func (q *jobQueue) count(in map[string]int, job string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	in[job]++
}

// tally returns how many jobs with a prefix are counted, and the sum of their counts.
func (q *jobQueue) tally(in map[string]int, prefix string) (jobs, total int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for job, n := range in {
		if strings.HasPrefix(job, prefix) {
			jobs, total = jobs+1, total+n
		}
	}
	return jobs, total
}

func (q *jobQueue) awaitRuns(prefix string, total int, limit time.Duration) {
	q.t.Helper()
	clustertest.TrueWithin(q.t, limit, fmt.Sprint(total, " runs of ", prefix), func() bool { _, n := q.tally(q.runs, prefix); return n >= total })
}

func (q *jobQueue) awaitDone(prefix string, jobs int, limit time.Duration) {
	q.t.Helper()
	clustertest.TrueWithin(q.t, limit, fmt.Sprint(jobs, " done jobs of ", prefix), func() bool { n, _ := q.tally(q.done, prefix); return n == jobs })
}

// awaitLag asks as an autoscaler does, which names the partition.
func (q *jobQueue) awaitLag(want int64) {
	q.t.Helper()
	client := q.Client()
	q.Eventually(fmt.Sprint("a lag of ", want), func() error {
		resp, err := (&kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{
			GroupID: "mailer", Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: "jobs", Partitions: []int32{0}}},
		}}}).RequestWith(q.t.Context(), client)
		if err == nil && (len(resp.Groups[0].Topics) == 0 || resp.Groups[0].Topics[0].Partitions[0].Lag != want) {
			err = fmt.Errorf("got %+v", resp.Groups[0])
		}
		return err
	})
}

func (q *jobQueue) wantNoRepeats() {
	q.t.Helper()
	q.awaitLag(0)
	if jobs, runs := q.tally(q.runs, ""); runs != jobs {
		q.t.Errorf("%d jobs have run %d times", jobs, runs)
	}
}

func taking(d time.Duration) func(string) bool { return func(string) bool { pass(d); return true } }

func unlessBad(job string) bool { return !strings.HasPrefix(job, "bad") }

func TestNewQueueGetsTheWaitingJobs(t *testing.T) {
	withJobQueue(t, 1, func(t *testing.T, q *jobQueue) {
		q.add("job", 10)
		q.awaitLag(10)
		q.start(taking(0))
		q.awaitDone("job", 10, time.Minute)
		q.AwaitLine(`"group":"mailer","topic":"jobs","partition":0,"offset":0,"records":10,.*starts with records`)
		q.wantNoRepeats()
	})
}

// Kafka leaves the start offset open until the group finishes a record. An import and a link bring such states.
func TestQueueDoesNotStartOverInAPartitionThatItReads(t *testing.T) {
	withJobQueue(t, 1, func(t *testing.T, q *jobQueue) {
		q.add("old", 10)
		q.must(clustertest.AskCoordinator(t, q.Client(), "mailer", &kmsg.AlterShareGroupOffsetsRequest{
			GroupID: "mailer",
			Topics:  []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: "jobs", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: -1}}}},
		}))
		q.start(taking(0))
		q.awaitLag(0)
		q.add("new", 1)
		q.awaitDone("new", 1, time.Minute)
		if old, _ := q.tally(q.runs, "old"); old > 0 {
			t.Errorf("the group has got %d old records", old)
		}
	})
}

func TestQueueOutlastsAnOutageAndACrash(t *testing.T) {
	withJobQueue(t, 1, func(t *testing.T, q *jobQueue) {
		q.add("job", 3)
		end := time.Now().Add(100 * time.Second)
		q.start(func(string) bool { return time.Now().After(end) })
		q.awaitRuns("job", 3*6, 90*time.Second)
		pass(5 * time.Second)
		q.Kill(1)
		q.Start(1)
		q.finds(`warning share-jobs: Share group mailer keeps failing at 3 jobs in jobs-0 .* Offsets: 0-2, with up to \d deliveries.* before a rollback` +
			".* gregor topic create .* dlq.jobs")
		q.Node(1).AwaitPage("/metrics", "gregor_share_records_failing 3\n")
		q.awaitDone("job", 3, 10*time.Minute)
		q.awaitLag(0)
		q.findsNo("share-jobs")
	})
}

func TestJobsOfHealthyWorkersRunOnce(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a job of three minutes")
	withJobQueue(t, 1, func(t *testing.T, q *jobQueue) {
		for range 2 {
			q.start(func(job string) bool {
				return taking(map[bool]time.Duration{true: 3 * time.Minute, false: time.Second}[job == "long0"])(job)
			})
		}
		q.add("long", 1)
		q.add("short", 60)
		q.awaitDone("short", 58, 90*time.Second) // franz-go fetches ahead, so two can wait behind the long job
		q.awaitDone("", 61, 4*time.Minute)
		q.wantNoRepeats()
	})
}

func TestBadJobsGoLast(t *testing.T) {
	withJobQueue(t, 1, func(t *testing.T, q *jobQueue) {
		q.alter("share.release.backoff.ms=0")
		q.add("bad", 10)
		q.start(func(job string) bool { return unlessBad(job) || !taking(200*time.Millisecond)(job) })
		q.awaitRuns("bad", 70, time.Minute)
		q.add("good", 100)
		q.awaitDone("good", 100, 6*time.Second)
	})
}

func TestBadJobsDoNotStopTheGoodOnes(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	withJobQueue(t, 1, func(t *testing.T, q *jobQueue) {
		q.alter("share.release.backoff.ms=900000")
		q.add("job", 50_000)
		q.start(func(job string) bool { return (job[len(job)-1]-'0')%2 == 1 })
		q.finds("warning share-jobs: Share group mailer has 20000 unfinished jobs, which is at or near its limit in jobs-0")
		q.Node(1).AwaitPage("/metrics", "gregor_share_partitions_nearly_full 1\n")
		if done, _ := q.tally(q.done, "job"); done < 19_000 {
			t.Errorf("%d good jobs are done", done)
		}
	})
}

func TestSettingsOfAQueueKeepTheirMeaning(t *testing.T) {
	t.Run("a delivery limit archives", func(t *testing.T) {
		withJobQueue(t, 1, func(t *testing.T, q *jobQueue) {
			q.alter("share.delivery.count.limit=2")
			q.add("bad", 1)
			q.start(unlessBad)
			q.awaitRuns("bad", 2, time.Minute)
			q.awaitLag(0)
		})
	})
	t.Run("latest skips", func(t *testing.T) {
		withJobQueue(t, 1, func(t *testing.T, q *jobQueue) {
			q.alter("share.auto.offset.reset=latest")
			q.add("old", 1)
			q.start(unlessBad)
			q.awaitLag(0)
			if old, _ := q.tally(q.runs, "old"); old > 0 {
				t.Error("the group has got an old record")
			}
		})
	})
	t.Run("a lower backoff hurries", func(t *testing.T) {
		withJobQueue(t, 1, func(t *testing.T, q *jobQueue) {
			q.alter("share.release.backoff.ms=600000")
			q.add("bad", 1)
			q.start(unlessBad)
			q.awaitRuns("bad", 1, time.Minute)
			pass(5 * time.Second)
			q.alter("share.release.backoff.ms=1000")
			q.awaitRuns("bad", 2, 15*time.Second)
		})
	})
	t.Run("the description has the values in force", func(t *testing.T) {
		withJobQueue(t, 1, func(t *testing.T, q *jobQueue) {
			q.alter("share.partition.max.record.locks=300")
			want := map[string]string{
				"share.auto.offset.reset": "earliest", "share.record.lock.duration.ms": "1800000", "share.delivery.count.limit": "2147483647",
				"share.partition.max.record.locks": "300",
			}
			resp, err := (&kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
				{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "mailer", ConfigNames: slices.Collect(maps.Keys(want))},
			}}).RequestWith(t.Context(), q.Client())
			q.must(nil, err)
			got := map[string]string{}
			for _, c := range resp.Resources[0].Configs {
				got[c.Name] = *c.Value
			}
			if !maps.Equal(got, want) {
				t.Errorf("got %v", got)
			}
		})
	})
}

func TestJobThatEndsItsWorkerComesAloneAndEverLater(t *testing.T) {
	withJobQueue(t, 1, func(t *testing.T, q *jobQueue) {
		q.add("good", 5)
		q.add("poison", 1)
		q.add("good-later", 20)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		ends := 0
		for ; ctx.Err() == nil; ends++ {
			worker := q.Client(kgo.ShareGroup("mailer"), kgo.ConsumeTopics("jobs"))
			for poisoned := false; !poisoned && ctx.Err() == nil; {
				for _, r := range worker.PollFetches(ctx).Records() {
					if poisoned = poisoned || string(r.Value) == "poison0"; poisoned {
						break
					}
					r.Ack(kgo.AckAccept)
					q.count(q.done, string(r.Value))
				}
			}
			worker.Close()
		}
		if done, _ := q.tally(q.done, "good"); done != 25 || ends > 9 {
			t.Errorf("%d good jobs are done, and the worker has ended %d times", done, ends)
		}
		q.awaitLag(1)
	})
}

func TestJobsWaitForTheirDeadLetterQueue(t *testing.T) {
	begin := func(q *jobQueue) {
		q.alter("errors.deadletterqueue.topic.name=dlq.jobs", "errors.deadletterqueue.copy.record.enable=true", "share.release.backoff.ms=0")
		q.add("bad", 2)
		q.start(unlessBad)
		q.finds("warning share-jobs: Share group mailer cannot use its dead-letter queue for 2 jobs in jobs-0 .* gregor topic create .* dlq.jobs")
		q.awaitLag(2)
	}
	t.Run("it is created after a crash", func(t *testing.T) {
		withJobQueue(t, 1, func(t *testing.T, q *jobQueue) {
			begin(q)
			q.Kill(1)
			q.Start(1)
			q.Node(1).AwaitPage("/metrics", "gregor_share_dead_letters_waiting 2\n")
			q.CreateTopic("dlq.jobs", 1, 1, "errors.deadletterqueue.group.enable=true")
			pass(30 * time.Second)
			if got := slices.Sorted(slices.Values(q.Read("dlq.jobs", 2))); !slices.Equal(got, []string{"bad0", "bad1"}) {
				t.Errorf("the queue has %q", got)
			}
			q.awaitLag(0)
		})
	})
	t.Run("the group gives it up", func(t *testing.T) {
		withJobQueue(t, 1, func(t *testing.T, q *jobQueue) {
			begin(q)
			q.alter("errors.deadletterqueue.topic.name=", "share.release.backoff.ms=60000")
			q.awaitRuns("bad", 2*11, time.Minute)
			q.awaitLag(2)
		})
	})
}

func TestShortOutageMakesNoDeadLetters(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	withJobQueue(t, 1, func(t *testing.T, q *jobQueue) {
		q.CreateTopic("dlq.jobs", 1, 1, "errors.deadletterqueue.group.enable=true")
		q.alter("errors.deadletterqueue.topic.name=dlq.jobs", "errors.deadletterqueue.copy.record.enable=true")
		q.add("good", 20)
		q.add("bad", 1)
		began := time.Now()
		q.start(func(job string) bool { return time.Since(began) > 40*time.Second && unlessBad(job) })
		q.awaitDone("good", 20, 2*time.Minute)
		q.alter("share.release.backoff.ms=0")
		q.awaitLag(0)
		if _, runs := q.tally(q.runs, "bad"); runs != 10 || q.Read("dlq.jobs", 1)[0] != "bad0" {
			t.Errorf("the bad job has run %d times, or is not the first dead letter", runs)
		}
	})
}

func TestRetentionOfAQueueWithoutWorkersIsReported(t *testing.T) {
	withJobQueue(t, 1, func(t *testing.T, q *jobQueue) {
		q.add("early", 2)
		stop := q.start(taking(0))
		q.awaitDone("early", 2, time.Minute)
		stop()
		q.add("late", 3)
		pass(20 * time.Second)
		configure(t, q.Client(), kmsg.ConfigResourceTypeTopic, "jobs", "retention.ms=24000")
		q.finds("warning group-retention: Group mailer is about to be overtaken by retention in jobs")
		q.must(q.admin().DeleteRecords(t.Context(), kadm.Offsets{"jobs": {0: {Topic: "jobs", At: 5}}}))
		q.finds("warning share-jobs: Share group mailer has lost 3 unfinished jobs in jobs-0 .* between 2 and 4")
		q.Node(1).AwaitPage("/metrics", "gregor_share_records_deleted 3\n")
	})
}

func TestRetentionOfAFailingJobIsReported(t *testing.T) {
	withJobQueue(t, 1, func(t *testing.T, q *jobQueue) {
		q.add("bad", 1)
		q.start(unlessBad)
		pass(100 * time.Second)
		q.add("good", 5)
		q.awaitLag(1)
		q.Node(1).AwaitPage("/metrics/kafka", `gregor_group_lag_seconds{consumergroup="mailer",partition="0",topic="jobs"} 10`)
		configure(t, q.Client(), kmsg.ConfigResourceTypeTopic, "jobs", "retention.ms=120000")
		q.finds("warning group-retention: Group mailer is about to be overtaken by retention in jobs")
		q.must(q.admin().DeleteRecords(t.Context(), kadm.Offsets{"jobs": {0: {Topic: "jobs", At: 3}}}))
		pass(time.Minute)
		q.awaitLag(0)
		q.Kill(1)
		q.Start(1)
		q.finds("warning share-jobs: Share group mailer has lost 1 unfinished job in jobs-0 .* between 0 and 0")
		q.Node(1).AwaitPage("/metrics", "gregor_share_records_deleted 1\n")
	})
}

// The partition's leader is not the share coordinator.
func TestJobsThatAreDeletedBeforeTheirDeliveryAreReportedUnlessTheGroupIsNew(t *testing.T) {
	withJobQueue(t, 3, func(t *testing.T, q *jobQueue) {
		deleteBelow := func(offset int64) {
			q.must(q.admin().DeleteRecords(t.Context(), kadm.Offsets{"jobs": {0: {Topic: "jobs", At: offset}}}))
		}
		q.add("early", 5)
		deleteBelow(4)
		stop := q.start(taking(0))
		q.awaitDone("early", 1, time.Minute)
		stop()
		q.awaitLag(0)
		q.findsNo("share-jobs")

		leader := q.Image().Topic(metadata.ShareStateTopic).Partitions[0].Leader%3 + 1
		q.must(q.admin().AlterPartitionAssignments(t.Context(), kadm.AlterPartitionAssignmentsReq{"jobs": {0: {leader}}}))
		q.Await("the move", func(img *metadata.Image) bool { return len(img.Topic("jobs").Partitions[0].Replicas) == 1 })
		q.add("late", 5)
		deleteBelow(8)
		q.start(taking(0))
		q.awaitDone("late", 2, time.Minute)
		q.finds("warning share-jobs: Share group mailer has lost 3 unfinished jobs in jobs-0 .* between 5 and 7")
	})
}

func TestPlannedChangesOfTheLeaderRepeatNoJob(t *testing.T) {
	withJobQueue(t, 3, func(t *testing.T, q *jobQueue) {
		q.add("job", 200)
		for range 2 {
			q.start(taking(200 * time.Millisecond))
		}
		q.awaitRuns("job", 30, time.Minute)
		first := q.Image().Topic("jobs").Partitions[0].Leader
		q.Stop(first)
		q.Start(first)
		q.AwaitISR("jobs", 3)
		_, runs := q.tally(q.runs, "job")
		q.awaitRuns("job", runs+30, time.Minute)
		q.must(q.admin().ElectLeaders(t.Context(), kadm.ElectPreferredReplica, kadm.TopicsSet{"jobs": {0: {}}}))
		q.Await("the preferred leader", func(img *metadata.Image) bool { return img.Topic("jobs").Partitions[0].Leader == first })
		if done, _ := q.tally(q.done, "job"); done == 200 {
			t.Fatal("the jobs were done before the handover")
		}
		q.awaitDone("job", 200, time.Minute)
		q.wantNoRepeats()
	})
}

func TestLongJobOutlivesItsGroupCoordinator(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	withJobQueue(t, 3, func(t *testing.T, q *jobQueue) {
		coordinator := q.admin().FindGroupCoordinators(t.Context(), "mailer")["mailer"].NodeID
		q.must(q.admin().AlterPartitionAssignments(t.Context(), kadm.AlterPartitionAssignmentsReq{"jobs": {0: {coordinator%3 + 1}}}))
		q.Await("the move", func(img *metadata.Image) bool { return len(img.Topic("jobs").Partitions[0].Replicas) == 1 })
		q.add("job", 1)
		for range 2 {
			q.start(taking(3 * time.Minute))
		}
		q.awaitRuns("job", 1, time.Minute)
		pass(time.Minute)
		q.Kill(coordinator)
		q.awaitDone("job", 1, 3*time.Minute)
		q.wantNoRepeats()
	})
}

func TestDoctorNamesAQueueThatARollbackWouldStartAtTheEnd(t *testing.T) {
	withJobQueue(t, 1, func(t *testing.T, q *jobQueue) {
		q.must(clustertest.AskCoordinator(t, q.Client(), "mailer",
			&kmsg.ShareGroupHeartbeatRequest{GroupID: "mailer", MemberID: "m", SubscribedTopicNames: []string{"jobs", "later"}}))
		q.finds("note share-rollback: Group mailer has no offsets yet in later .* gregor group alter -c share.auto.offset.reset=earliest mailer")
		q.alter("share.auto.offset.reset=earliest")
		q.findsNo("share-rollback")
	})
}
