package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// plant writes a record into a coordinator's log at the source, as another release or vendor might.
func (f *following) plant(topic string, shard int32, key, value []byte) {
	f.t.Helper()
	f.must(f.source.Handler.EnsureCoordinatorTopic(f.ctx, topic))
	f.source.AwaitLoaded()
	p, err := f.source.Partitions.Partition(topic, shard)
	f.must(err)
	batch := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: time.Now().UnixMilli()},
		[]protocol.Record{{Key: key, Value: value}})
	_, err = p.Append(batch, replication.AppendOptions{Acks: 1, Version: 9, Origin: storage.Coordinator})
	f.must(err)
}

func (f *following) plantOffset(group string, shard int32, offset int64) {
	f.t.Helper()
	key := kmsg.OffsetCommitKey{Version: 1, Group: group, Topic: "a"}
	value := kmsg.OffsetCommitValue{Version: 3, Offset: offset, LeaderEpoch: -1, CommitTimestamp: time.Now().UnixMilli()}
	f.plant(metadata.OffsetsTopic, shard, key.AppendTo(nil), value.AppendTo(nil))
}

// refusesTheSwitch wants the words in the reasons. A switch with Now goes on if the trouble is only a loss: a dead
// source cannot be mended.
func (f *following) refusesTheSwitch(topic, words string, onlyLoss bool) {
	f.t.Helper()
	f.until("trouble: "+words, func(st *follow.Status) bool {
		f.lookNow()
		return slices.ContainsFunc(st.Troubles, func(t follow.Trouble) bool { return t.Topic == topic && strings.Contains(t.What, words) })
	})
	if r := f.switchOver(follow.SwitchRequest{Wait: true, PatienceMs: 2000}); r.Switched {
		f.t.Fatalf("with Wait: %+v", r)
	}
	if r := f.switchOver(follow.SwitchRequest{Now: true}); r.Switched != onlyLoss || !strings.Contains(fmt.Sprint(r.Refusal, r.Warnings), words) {
		f.t.Errorf("with Now: %+v", r)
	}
}

func TestNoSwitchWithRecordsThatCannotBeRead(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	t.Parallel()
	for name, c := range map[string]struct {
		topic      string
		key, value []byte
		words      string
	}{
		"a group's type":       {metadata.OffsetsTopic, []byte{0, 99, 0, 1, 'g'}, []byte{0, 0}, "records of type 99"},
		"a transaction's type": {metadata.TransactionsTopic, []byte{0, 7, 0, 1, 'x'}, []byte{0, 0}, "records of type 7"},
		"a share's type":       {metadata.ShareStateTopic, []byte{0, 5, 0, 1, 's'}, []byte{0, 0}, "records of type 5"},
		"a later version":      {metadata.OffsetsTopic, []byte{0, 3, 0, 1, 'g'}, []byte{0, 9, 0, 0, 0, 1, 0}, "version 9"},
		"an offset's version":  {metadata.OffsetsTopic, []byte{0, 1, 0, 1, 'g', 0, 1, 'a', 0, 0, 0, 0}, (&kmsg.OffsetCommitValue{Version: 9}).AppendTo(nil), "version 9"},
		"a classic group's":    {metadata.OffsetsTopic, []byte{0, 2, 0, 1, 'g'}, (&kmsg.GroupMetadataValue{Version: 9}).AppendTo(nil), "version 9"},
	} {
		clustertest.RunCase(t, name, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
			f := newFollowing(t, cluster)
			f.busySource()
			f.plant(c.topic, 1, c.key, c.value)
			f.add(follow.AddRequest{})
			f.refusesTheSwitch(c.topic, c.words, strings.HasPrefix(c.words, "records of type"))
		})
	}
}

// splitName is a group that Kafka's rule and gregor's put into different shards of three.
func splitName(prefix string) (name string, asKafka, unsigned int32) {
	for i := 0; asKafka == unsigned; i++ {
		name = fmt.Sprint(prefix, i)
		asKafka, unsigned = metadata.HashShard(name, 3, false), metadata.HashShard(name, 3, true)
	}
	return name, asKafka, unsigned
}

func TestGroupsAreFoundByEitherRule(t *testing.T) {
	t.Parallel()
	name, asKafka, unsigned := splitName("warehouse-east-")
	for rule, shard := range map[string]int32{"Kafka's": asKafka, "gregor's": unsigned} {
		clustertest.RunCase(t, rule, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			f := newFollowing(t, c)
			f.busySource()
			f.source.Produce("a", "1", "2")
			f.plantOffset(name, shard, 2)
			for _, obsolete := range []byte{4, 9, 18} {
				f.plant(metadata.OffsetsTopic, shard, []byte{0, obsolete, 0, 1, 'g'}, []byte{0, 0, 1, 0})
			}
			f.add(follow.AddRequest{})
			f.copied()
			f.switchNow(0, 0)
			s := clustertest.NewTranscript(f.t, f.here)
			s.FetchOffset(name, "a:0", true)
			s.Last("fetch offset stable true: NONE 2")
		})
	}
}

func TestNoSwitchWithGroupsThatWouldNotBeFound(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	t.Parallel()
	one, asKafka, unsigned := splitName("warehouse-east-")
	other, _, otherUnsigned := splitName("warehouse-west-")
	for name, shards := range map[string]map[string]int32{
		"by neither rule": {one: 3 - asKafka - unsigned},
		"by both rules":   {one: asKafka, other: otherUnsigned},
		"a trial's name":  {"here-g": metadata.HashShard("here-g", 3, false)},
	} {
		clustertest.RunCase(t, name, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			f := newFollowing(t, c)
			f.busySource()
			for group, shard := range shards {
				f.plantOffset(group, shard, 0)
			}
			f.add(follow.AddRequest{})
			if _, trial := shards["here-g"]; trial {
				f.refusesTheSwitch(metadata.OffsetsTopic, "for trying out here", true)
			} else {
				f.refusesTheSwitch(metadata.OffsetsTopic, "is not where gregor would look for it", true)
			}
		})
	}
}
