package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/backup"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// The topic "jobs" has one batch with the offsets 0 to 9, of which those below 4 are deleted, and a transaction marker at offset 10.
const jobsStart, jobsRecordsEnd, jobsCut = 4, 10, 11

// backupNumbers is what has left the cluster before it is lost. The restore point that is restored precedes end, producerID and schemaID.
type backupNumbers struct {
	point           string
	end, producerID int64
	schemaID        int
}

// TestNumbersThatHaveLeftTheCluster checks each row of the list in design/bucket.md after each way to come back.
func TestNumbersThatHaveLeftTheCluster(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	t.Parallel()
	for name, comeBack := range map[string]func(*backupCluster, *backupNumbers) (_ *backupCluster, restored bool){
		"a restore": func(c *backupCluster, n *backupNumbers) (*backupCluster, bool) {
			return c.lostAndRestored(n.point), true
		},
		"a restore with kills": func(c *backupCluster, n *backupNumbers) (*backupCluster, bool) {
			c = c.lostAndRestored(n.point) // no checkpoint has been written since the logs were built
			for _, id := range c.Running() {
				c.Kill(id)
			}
			c.start()
			return c, true
		},
		"a restore of a restored cluster": func(c *backupCluster, n *backupNumbers) (*backupCluster, bool) {
			c = c.lostAndRestored(n.point)
			point := c.nextPoint()
			n.end, n.producerID, n.schemaID = c.offsetsOfJobs()[1]+1, c.newProducerID(), c.register("between")
			return c.lostAndRestored(point), true
		},
		"a restore of a topic that was deleted later": func(c *backupCluster, n *backupNumbers) (*backupCluster, bool) {
			c.deleteTopic("jobs")
			return c.lostAndRestored(n.point), true
		},
		"an undelete": func(c *backupCluster, n *backupNumbers) (*backupCluster, bool) {
			return c.deletedAndUndeleted(n.point), false
		},
		"an undelete with kills": func(c *backupCluster, n *backupNumbers) (*backupCluster, bool) {
			c.deletedAndUndeleted(n.point)
			for _, id := range c.Running() {
				c.Kill(id)
			}
			c.start()
			return c, false
		},
	} {
		t.Run(name, func(t *testing.T) {
			withBackups(t, func(t *testing.T, c *backupCluster) {
				c.start()
				n := c.giveOutNumbers()
				c, restored := comeBack(c, &n)
				offsets := c.offsetsOfJobs()
				if offsets[0] != jobsStart || offsets[1] < n.end {
					t.Errorf("the log has the offsets %v, and had those from %d to %d", offsets, jobsStart, n.end)
				}
				c.wantGroups(offsets[1], restored)
				if id := c.newProducerID(); id == n.producerID || restored && id < n.producerID { // running brokers have blocks of ids
					t.Errorf("a producer gets the id %d, after %d", id, n.producerID)
				}
				if id := c.register("new"); id <= n.schemaID || c.register("first") != 1 {
					t.Errorf("a schema gets the id %d, after %d", id, n.schemaID)
				}
			})
		})
	}
}

func (c *backupCluster) giveOutNumbers() (n backupNumbers) {
	t, ctx := c.t, c.deadline()
	c.CreateTopic("jobs", 1, 3)
	c.register("first")
	producer := c.client(kgo.TransactionalID("jobs"), kgo.DefaultProduceTopic("jobs"), kgo.ManualFlushing())
	check(t, producer.BeginTransaction())
	for i := range jobsRecordsEnd {
		producer.Produce(ctx, kgo.StringRecord(fmt.Sprint(i)), nil)
	}
	check(t, errors.Join(producer.Flush(ctx), producer.EndTransaction(ctx, kgo.TryCommit)))
	deleted, err := kadm.NewClient(producer).DeleteRecords(ctx, offsetInJobs(jobsStart, -1))
	check(t, errors.Join(err, deleted.Error()))
	c.commit("done", jobsRecordsEnd, 0)
	c.commit("done without an epoch", jobsCut, -1)
	c.commit("behind", jobsRecordsEnd-1, 0)
	c.commitInOpenTransaction("pending", jobsRecordsEnd)
	c.readShared(fmt.Sprint(jobsRecordsEnd - 1))
	n.point = c.nextPoint()

	// An undelete moves the log end by a million offsets, as a wrong import would.
	_, err = kadm.NewClient(producer).DeleteTopic(ctx, "jobs")
	check(t, err)
	c.undelete(`{"topic":"jobs"}`)
	n.end, n.producerID, n.schemaID = c.offsetsOfJobs()[1]+1, c.newProducerID(), c.register("late")
	c.nextPoint()
	return n
}

func offsetInJobs(offset int64, epoch int32) kadm.Offsets {
	offsets := kadm.Offsets{}
	offsets.AddOffset("jobs", 0, offset, epoch)
	return offsets
}

func (c *backupCluster) commit(group string, offset int64, epoch int32) {
	admin := kadm.NewClient(c.client())
	c.Eventually("commit an offset", func() error { return admin.CommitAllOffsets(c.t.Context(), group, offsetInJobs(offset, epoch)) })
}

// commitInOpenTransaction leaves an offset in a transaction whose id is the name of the group.
func (c *backupCluster) commitInOpenTransaction(group string, offset int64) {
	ctx, cl := c.deadline(), c.client(kgo.TransactionalID(group), kgo.TransactionTimeout(15*time.Minute))
	id, epoch, err := cl.ProducerID(ctx)
	check(c.t, err)
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.Group, req.ProducerID, req.ProducerEpoch = group, group, id, epoch
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{
		Topic: "jobs", TopicID: c.Image().Topic("jobs").ID, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset}},
	}}
	resp, err := req.RequestWith(ctx, cl)
	check(c.t, err)
	check(c.t, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
}

func (c *backupCluster) commitOpenTransaction(id string) {
	cl := c.client()
	c.Eventually("commit the open transaction", func() error {
		described, err := kadm.NewClient(cl).DescribeTransactions(c.t.Context(), id)
		if err = errors.Join(err, described[id].Err); err != nil {
			return err
		}
		req := kmsg.NewPtrEndTxnRequest()
		req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = id, described[id].ProducerID, described[id].ProducerEpoch, true
		resp, err := req.RequestWith(c.t.Context(), cl)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
}

// readShared has the share group read "jobs" from its beginning up to a value, which is its last record.
func (c *backupCluster) readShared(last string) {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "workers",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}},
	}}
	resp, err := req.RequestWith(c.deadline(), c.client())
	check(c.t, err)
	check(c.t, kerr.ErrorForCode(resp.Resources[0].ErrorCode))
	c.acceptShared(last)
}

// wantGroups checks that exactly the groups that have read all records continue at the log end.
func (c *backupCluster) wantGroups(end int64, kept bool) {
	c.commit("done later", jobsCut, 0)
	c.commit("of a log that was lost later", jobsCut, c.Image().Topic("jobs").Partitions[0].LeaderEpoch)
	c.commit("reset", jobsCut, -1)
	want := map[string]int64{"done later": end, "of a log that was lost later": jobsCut, "reset": jobsCut}
	if kept {
		c.commitOpenTransaction("pending")
		want["done"], want["done without an epoch"], want["pending"], want["behind"] = end, end, end, jobsRecordsEnd-1
		c.awaitNoShareLag()
	}
	admin := kadm.NewClient(c.client())
	for group, offset := range want {
		c.Eventually("the offset of the group "+group, func() error {
			offsets, err := admin.FetchOffsets(c.t.Context(), group)
			if got := offsets["jobs"][0]; err == nil && (got.At != offset || offset == end && got.LeaderEpoch != -1) {
				err = fmt.Errorf("got %+v, want %d", got.Offset, offset)
			}
			return err
		})
	}
}

// offsetsOfJobs returns the log start and the log end, once all replicas are in sync.
func (c *backupCluster) offsetsOfJobs() (offsets [2]int64) {
	admin := kadm.NewClient(c.client())
	for i, list := range []func(context.Context, ...string) (kadm.ListedOffsets, error){admin.ListStartOffsets, admin.ListEndOffsets} {
		c.Eventually("the offsets of jobs", func() error {
			if t := c.Image().Topic("jobs"); t == nil || len(t.Partitions[0].ISR) < 3 {
				return errors.New("a replica is not in sync")
			}
			listed, err := list(c.t.Context(), "jobs")
			offsets[i] = listed["jobs"][0].Offset
			return errors.Join(err, listed.Error())
		})
	}
	return offsets
}

func (c *backupCluster) newProducerID() int64 {
	id, _, err := c.client().ProducerID(c.deadline())
	check(c.t, err)
	return id
}

// register returns the id of a schema with a name.
func (c *backupCluster) register(name string) int {
	var registered struct{ ID int }
	id := c.Running()[0]
	c.Eventually("register a schema", func() error {
		text, err := c.web(id, http.MethodPost, c.Node(id).SchemaRegistryURL()+"/subjects/"+name+"/versions",
			fmt.Sprintf(`{"schema":%q}`, fmt.Sprintf(`{"type":"fixed","size":1,"name":%q}`, name)))
		if err != nil {
			return err
		}
		return json.Unmarshal([]byte(text), &registered)
	})
	return registered.ID
}

// nextPoint returns the name of a restore point that begins after the call, and has no partition behind.
func (c *backupCluster) nextPoint() string {
	begun := c.Image().Backup().Number
	var state metadata.BackupState
	c.Eventually("the next restore point", func() error {
		if state = c.Image().Backup(); state.Newest < fmt.Sprintf("%012d", begun+1) || state.Behind > 0 {
			return fmt.Errorf("the state is %+v", state)
		}
		return nil
	})
	return state.Newest
}

// lostAndRestored stops the cluster, and restores a restore point on new disks.
func (c *backupCluster) lostAndRestored(point string) *backupCluster {
	c.StopAll()
	c = newCluster(c.t, c.bucket)
	c.restorePoint(c.named(point), node.TakeBucketOver, nil)
	c.start()
	return c
}

func (c *backupCluster) named(point string) *node.RestorePoint {
	p, err := node.NamedRestorePoint(c.t.Context(), c.bucket, "", point)
	check(c.t, err)
	return p
}

func (c *backupCluster) deletedAndUndeleted(point string) *backupCluster {
	_, err := kadm.NewClient(c.client()).DeleteTopic(c.deadline(), "jobs")
	check(c.t, err)
	c.undelete(fmt.Sprintf(`{"topic":"jobs","point":%q}`, point))
	return c
}

// undelete repeats the request until the broker knows of the deletion.
func (c *backupCluster) undelete(request string) (done backup.Undeleted) {
	c.t.Helper()
	c.Eventually("undelete", func() error {
		text, err := c.admin(1, http.MethodPost, "/tier/undelete", request)
		if err != nil && strings.Contains(err.Error(), "exists") {
			return err
		}
		check(c.t, err)
		return json.Unmarshal([]byte(text), &done)
	})
	return done
}
