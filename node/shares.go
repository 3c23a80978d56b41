package node

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/broker/handler"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/coordinator/share"
	"github.com/gregor-broker/gregor/coordinator/share/persister"
	"github.com/gregor-broker/gregor/coordinator/share/sharepartition"
	"github.com/gregor-broker/gregor/coordinator/share/sharepartition/deadletter"
	"github.com/gregor-broker/gregor/coordinator/share/sharepartition/failures"
	"github.com/gregor-broker/gregor/coordinator/share/sharepartition/leader"
	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/metadata"
)

// shareGroupConfig takes the settings of share groups from the broker's.
func shareGroupConfig(v *config.Values) group.ShareConfig {
	ms := func(key string) func(map[string]string) time.Duration {
		return func(own map[string]string) time.Duration {
			return time.Duration(v.GroupInt(key, own)) * time.Millisecond
		}
	}
	return group.ShareConfig{
		MaxSize: v.Int("group.share.max.size"),
		Session: ms("share.session.timeout.ms"), Heartbeat: ms("share.heartbeat.interval.ms"), Assignment: ms("share.assignment.interval.ms"),
	}
}

// shareSettings are those of one share group at the leader of a partition.
func shareSettings(v *config.Values, img *metadata.Image, id string) leader.Settings {
	own := img.Config(metadata.ConfigResource{Type: metadata.ConfigGroup, Name: id})
	s := leader.Settings{
		Limits: sharepartition.Limits{
			Locks:      int(v.GroupInt("share.partition.max.record.locks", own)),
			Deliveries: int16(v.GroupInt("share.delivery.count.limit", own)),
			Lock:       time.Duration(v.GroupInt("share.record.lock.duration.ms", own)) * time.Millisecond,
			Renew:      own["share.renew.acknowledge.enable"] != "false",
		},
		ReadCommitted: own["share.isolation.level"] == "read_committed",
		Reset:         leader.ResetLatest,
	}
	if first, longest := v.ReleaseBackoff(own); first > 0 {
		s.Backoff = func(deliveries int16) time.Duration {
			return backoff.Doubled(first, longest, max(0, int(deliveries)-1))
		}
	}
	s.DeadLetters = own[deadLetterTopic] != "" && img.Features()["share.version"] >= deadLetterVersion
	if reset := own["share.auto.offset.reset"]; reset == "earliest" {
		s.Reset = leader.ResetEarliest
	} else if ago, ok := config.ParseDurationReset(reset); ok {
		s.Reset = ago
	}
	return s
}

const deadLetterTopic = "errors.deadletterqueue.topic.name"

// deadLetterVersion is the level of share.version that brings dead-letter topics (KIP-1191).
const deadLetterVersion = 2

func deadLetterSettings(v *config.Values, img *metadata.Image, id string) deadletter.Settings {
	own := img.Config(metadata.ConfigResource{Type: metadata.ConfigGroup, Name: id})
	s := deadletter.Settings{
		Topic: own[deadLetterTopic], Copy: text.IsTrue(own["errors.deadletterqueue.copy.record.enable"]),
		Prefix: v.String("errors.deadletterqueue.topic.name.prefix"), Create: v.Bool("errors.deadletterqueue.auto.create.topics.enable"),
		RecordLocks: int(v.GroupInt("share.partition.max.record.locks", own)),
	}
	var topic map[string]string
	if t := img.Topic(s.Topic); t != nil {
		topic = t.Configs
	}
	s.MaxBytes = v.MaxMessageBytes(topic)
	return s
}

// createTopic makes a topic with the defaults of the cluster.
func (n *Node) createTopic(ctx context.Context, name string, configs map[string]string) error {
	if l := n.controller.Image().Link(); l.Reserves()(name) {
		return fmt.Errorf("%w: %s may come from the link %s", kerr.LeaderNotAvailable, name, l.Name)
	}
	t := metadata.NewTopic{Name: name, Partitions: -1, ReplicationFactor: -1, Configs: map[string]*string{}}
	for k, v := range configs {
		t.Configs[k] = &v
	}
	return n.controller.CreateTopics(ctx, []metadata.NewTopic{t}, false)[0].Err
}

// newShares makes what share groups need: the share coordinator, which follows the leadership of
// its topic's partitions, and what serves the partitions that this broker leads.
func (n *Node) newShares(o Options) error {
	v, image := o.Config, n.image
	cfg := &share.Config{
		UpdatesPerSnapshot: v.Int("share.coordinator.snapshot.update.records.per.snapshot"),
		PruneInterval:      v.Duration("share.coordinator.state.topic.prune.interval.ms"),
	}
	states, err := runtime.New(runtime.Options[*share.Shard]{
		Name:            "share",
		NewShard:        func(int32, func() error) *share.Shard { return share.NewShard(cfg, image) },
		Now:             o.Now,
		Log:             n.log,
		LoadBufferBytes: v.Int("share.coordinator.load.buffer.size"),
		OnLoaded:        n.logLoad("share coordinator loaded"),
		OnEffect: func(partition, epoch int32, effect any) {
			if p, ok := effect.(share.Prune); ok {
				n.background.Go(func() { n.pruneShares(partition, epoch, p.Before) })
			}
		},
	})
	if err != nil {
		return err
	}
	n.shares = &handler.Shares{States: states, Invalidate: n.invalidateShareStates}
	n.onClose(closeShareStates, states.Close)
	n.shares.Persister = persister.New(persister.Options{
		NodeID: n.id, Image: image, Local: states, Peers: n.peers, Patience: v.Duration("share.coordinator.write.timeout.ms"),
	})
	failed := failures.New(o.Now, n.log)
	n.deadLetters = deadletter.New(deadletter.Options{
		NodeID: n.id, Image: image, Settings: func(group string) deadletter.Settings { return deadLetterSettings(v, image(), group) },
		Partitions: n.partitions, Peers: n.peers, CreateTopic: n.createTopic, Now: o.Now, Log: n.log, MemoryLimit: o.MemoryLimit, Failures: failed,
	})
	n.shares.Leader = leader.New(leader.Options{
		Partitions: n.partitions, Persister: n.shares.Persister, Load: n.shares.Persister.Load,
		Settings:    func(group string) leader.Settings { return shareSettings(v, image(), group) },
		MaxSessions: v.Int("group.share.max.share.sessions"),
		// Before a client gives up its request.
		Patience: v.Duration("request.timeout.ms") * 2 / 3,
		Bury:     n.deadLetters.Bury,
		Failures: failed,
		Now:      o.Now, Log: n.log,
	})
	n.onClose(closeShareLeader, func() {
		n.shares.Leader.Close()
		failed.Flush()
	})
	n.partitions.OnLeadership(n.shares.Leader.Leadership)
	runShards(n, states, metadata.ShareStateTopic)
	return nil
}

// shareInvalidation names the states that were reset or deleted.
type shareInvalidation struct {
	Group      []byte                 `json:"Group"` // not a string, because JSON would change a name that is not UTF-8
	Partitions []metadata.PartitionID `json:"Partitions"`
}

func (n *Node) invalidateShareStates(ctx context.Context, broker int32, group string, partitions []metadata.PartitionID) error {
	_, err := invalidateCall.Ask(ctx, n.calls, broker, shareInvalidation{[]byte(group), partitions})
	return err
}

func (n *Node) invalidateShareStatesHere(_ context.Context, q shareInvalidation) bool {
	n.shares.Leader.Invalidate(string(q.Group), q.Partitions)
	return true
}

// pruneShares deletes what no snapshot of the share coordinator needs any more.
func (n *Node) pruneShares(partition, epoch int32, before int64) {
	p, err := n.partitions.Partition(metadata.ShareStateTopic, partition)
	if err == nil {
		err = p.Prune(epoch, before)
	}
	if err != nil && n.ctx.Err() == nil {
		n.log.Info().Err(err).Int32("partition", partition).Msg("cannot prune the log of the share coordinator")
	}
}

// forgetShared drops what share groups have done with topics that were deleted.
func (n *Node) forgetShared(gone map[string]metadata.ID, at topicChange) {
	ids, set := make([]metadata.ID, 0, len(gone)), make(map[metadata.ID]bool, len(gone))
	for _, id := range gone {
		ids, set[id] = append(ids, id), true
	}
	note := func(partition int32, err error) {
		n.log.Info().Err(err).Int32("partition", partition).Msg("cannot remove the share group state of deleted topics")
	}
	n.background.Go(func() {
		tellShards(n.ctx, witnesses[*group.Shard]{n.groups, metadata.OffsetsTopic, at}, func(s *group.Shard, now time.Time, t runtime.Ticket) runtime.Result {
			return s.ForgetShareTopics(now, t, ids)
		}, note)
	})
	tellShards(n.ctx, witnesses[*share.Shard]{n.shares.States, metadata.ShareStateTopic, at}, func(s *share.Shard, now time.Time, t runtime.Ticket) runtime.Result {
		return s.ForgetTopics(now, t, set)
	}, note)
}
