package main

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/sim/internal/world"
)

// chore is what an operator does to a running cluster, whatever fails meanwhile. No chore weakens a guarantee.
type chore struct {
	name string
	do   func(*client) error
	// local says that it changes no topic, and so can be done at a follower.
	local bool
}

var chores = []chore{
	{"reassign", (*client).reassign, true},
	{"elect", (*client).electPreferred, true},
	{"move-leaders", (*client).moveLeaders, true},
	{"move-to-log-dir", (*client).moveToLogDir, true},
	{"maintain", (*client).maintain, false},
	{"configure", (*client).changeSetting, false},
	{"delete-records", (*client).deleteRecords, false},
	{"recreate-topic", (*client).recreateTopic, false},
	{"raise-feature", (*client).raiseFeature, false},
	{"add-partitions", (*client).addPartitions, false},
	{"change-policy", (*client).changePolicy, false},
	{"set-quota", (*client).setQuota, false},
	{"redeploy-group", (*client).redeployGroup, false},
	{"reset-group", (*client).resetGroup, false},
	{"reset-share-group", (*client).resetShareGroup, false},
	{"manage-access", (*client).manageAccess, false},
	{"set-clock", (*client).setClock, true},
	{"compact-store", func(c *client) error { c.cluster().store.Data.Compact(c.cluster().image().Revision); return nil }, true},
}

// doChores has an operator for each entry in the scenario's chores, so that chores meet each other.
func (s *simulation) doChores(among []chore, newClient func(name string) *client) {
	for _, name := range s.Chores {
		i := slices.IndexFunc(among, func(ch chore) bool { return ch.name == name })
		if i < 0 {
			continue
		}
		ch := among[i]
		operator, pause := newClient(ch.name), s.Focus.pauseBetween(ch)
		alarm := time.NewTimer(world.UpTo(pause))
		s.alarms = append(s.alarms, alarm)
		go func() {
			for range alarm.C {
				s.work(operator, func() { operator.doChore(ch) })
				alarm.Reset(world.UpTo(pause))
			}
		}()
	}
}

func (c *client) doChore(ch chore) {
	if c.s.choresRest && c.pinned == nil || c.pinned == c.s.cluster {
		return // those who come with the clients take over at a follower
	}
	if len(c.cluster().image().Topics()) > 0 { // a follower may have none yet
		c.s.tracef("CHORE %s: error %v", c, ch.do(c))
	}
}

// stirOperators brings some chores forward, so that they meet the beginning or the end of a fault.
func (s *simulation) stirOperators() {
	for _, alarm := range s.alarms {
		if oneIn(3) {
			alarm.Reset(world.UpTo(2 * time.Second))
		}
	}
}

// anyPartition may be one of a coordinator's topic.
func (c *cluster) anyPartition() (*metadata.Topic, int32) {
	t := pick(c.image().Topics()...)
	return t, rand.N(int32(len(t.Partitions)))
}

// followed tells whether a link exists or is yet to come. Its judges need topics and groups that keep their shapes.
func (s *simulation) followed() bool {
	return s.Link != nil && (s.migration != nil || s.image().Link() == nil)
}

// reassign moves a partition. Some get one replica more than their topic was created with, and some moves are cancelled.
func (c *client) reassign() error {
	t, index := c.cluster().anyPartition()
	var target []int32
	for _, m := range shuffled(c.cluster().brokers())[:min(c.s.replicasOf(t)+pick(0, 0, 0, 1), c.s.Brokers)] {
		target = append(target, m.id)
	}
	if err := c.assign(t, index, target); err != nil || !oneIn(4) {
		return err
	}
	world.Sleep(world.UpTo(time.Second))
	return c.assign(t, index, nil)
}

// assign cancels the reassignment of a partition if the target is nil.
func (c *client) assign(t *metadata.Topic, index int32, target []int32) error {
	c.s.tracef("CHORE reassigning %s-%d to %v", t.Name, index, target)
	resp, err := ask[*kmsg.AlterPartitionAssignmentsResponse](c, c.anyBroker(), &kmsg.AlterPartitionAssignmentsRequest{
		TimeoutMillis: millis(c.timeout), Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{
			Topic: t.Name, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: index, Replicas: target}},
		}},
	})
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		err = c.expect(resp, t.Partitions[0].ErrorCode, kerr.NoReassignmentInProgress, kerr.InvalidReplicaAssignment)
	}
	return errors.Join(c.expect(resp, resp.ErrorCode), err)
}

// addPartitions widens one topic. Some operators give kafka-topics a pattern that matches the coordinators' topics too.
func (c *client) addPartitions() error {
	const mostPartitions = 8
	if c.s.followed() {
		return nil
	}
	req := &kmsg.CreatePartitionsRequest{Version: 3, TimeoutMillis: millis(c.timeout)}
	chosen, all := pick(c.s.partitions(plain, compacted, expiring)...).topic, oneIn(4)
	for _, t := range c.cluster().image().Topics() {
		count := int32(len(t.Partitions) + 1)
		if t.ID == chosen.id && count <= mostPartitions {
			if chosen.widenings[count].IsZero() {
				chosen.widenings[count] = time.Now()
				c.s.noteWidening(chosen, count-1)
			}
		} else if !all || !t.Internal {
			continue
		}
		c.s.tracef("CHORE widening %s to %d", t.Name, count)
		req.Topics = append(req.Topics, kmsg.CreatePartitionsRequestTopic{Topic: t.Name, Count: count})
	}
	resp, err := ask[*kmsg.CreatePartitionsResponse](c, c.anyBroker(), req)
	for _, t := range resp.Topics {
		err = errors.Join(err, c.expect(resp, t.ErrorCode, kerr.InvalidPartitions, kerr.InvalidReplicationFactor))
	}
	c.s.partitionOf(chosen, int32(len(c.cluster().image().TopicByID(chosen.id).Partitions)-1))
	return err
}

// changePolicy changes what a topic promises, but never to less than the judges count on.
func (c *client) changePolicy() error {
	t := pick(c.s.partitions(plain, compacted)...).topic
	lines := []string{"min.insync.replicas=2", "min.insync.replicas=3", "min.insync.replicas"}
	if t.kind == compacted && !c.s.followed() {
		lines = append(lines, "cleanup.policy=compact", "cleanup.policy=compact,delete")
		if !c.s.Tiny.Has("log.cleaner.delete.retention.ms") { // only a replica of a compacted topic asks whether it missed a tombstone
			lines = append(lines, "cleanup.policy=delete")
		}
	}
	line := pick(lines...)
	c.s.tracef("CHORE setting %s of %s", line, t.name)
	t.policyChanged = time.Now()
	return c.configure(kmsg.ConfigResourceTypeTopic, t.name, line)
}

func (c *client) electPreferred() error {
	resp, err := ask[*kmsg.ElectLeadersResponse](c, c.anyBroker(), &kmsg.ElectLeadersRequest{Version: 2, TimeoutMillis: millis(c.timeout)})
	if err != nil {
		return err
	}
	return c.expect(resp, resp.ErrorCode)
}

// moveLeaders gives some partitions of a topic another preferred leader, and elects it. No replica moves and nothing fails, so
// the judges can be strict about all that a new leader or coordinator has to load.
func (c *client) moveLeaders() error {
	t, _ := c.cluster().anyPartition()
	for index, p := range t.Partitions {
		if len(p.Adding)+len(p.Removing) > 0 || oneIn(3) {
			continue
		}
		if err := c.assign(t, int32(index), shuffled(p.Replicas)); err != nil {
			return err
		}
	}
	return c.electPreferred()
}

func (c *client) moveToLogDir() error {
	if oneIn(4) { // a slow move meets faults, and is cancelled by the next one
		return c.configure(kmsg.ConfigResourceTypeBroker, "", setting("replica.alter.log.dirs.io.max.bytes.per.second", 2000, 2000, 1<<30))
	}
	t, index := c.cluster().anyPartition()
	_, err := ask[*kmsg.AlterReplicaLogDirsResponse](c, pick(t.Partitions[index].Replicas...), &kmsg.AlterReplicaLogDirsRequest{
		Version: 2, Dirs: []kmsg.AlterReplicaLogDirsRequestDir{{
			Dir: pick(c.s.LogDirs...), Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: t.Name, Partitions: []int32{index}}},
		}},
	})
	return err
}

func (c *client) changeSetting() error {
	if oneIn(3) {
		return c.configure(kmsg.ConfigResourceTypeBroker, "", pick(setting("log.cleaner.threads", 1, 2), setting("log.index.interval.bytes", 1, 4096)))
	}
	t, _ := c.cluster().anyPartition()
	return c.configure(kmsg.ConfigResourceTypeTopic, t.Name, pick(
		setting("segment.ms", 5000, 1<<30), setting("internal.segment.bytes", 8192, 30_000),
		setting("flush.ms", 1000, 1<<30), setting("file.delete.delay.ms", 0, 10_000),
	))
}

// configure sets key=value, or deletes a key that comes without a value.
func (c *client) configure(kind kmsg.ConfigResourceType, name, line string) error {
	change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: line, Op: kmsg.IncrementalAlterConfigOpDelete}
	if key, value, sets := strings.Cut(line, "="); sets {
		change.Name, change.Value, change.Op = key, &value, kmsg.IncrementalAlterConfigOpSet
	}
	resp, err := ask[*kmsg.IncrementalAlterConfigsResponse](c, c.anyBroker(), &kmsg.IncrementalAlterConfigsRequest{
		Version: 1, Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kind, ResourceName: name, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{change},
		}},
	})
	if err != nil {
		return err
	}
	return c.expect(resp, resp.Resources[0].ErrorCode)
}

func (c *client) deleteRecords() error {
	among := c.s.partitions(transient, expiring)
	if len(among) == 0 {
		return nil
	}
	p := pick(among...)
	before := max(0, p.End()-rand.N[int64](10))
	c.s.tracef("CHORE deleting %v below %d", p, before)
	return c.deleteBelow(p, before)
}

func (c *client) deleteBelow(p *partition, before int64) error {
	p.DeleteBefore = max(p.DeleteBefore, before)
	p.topic.deleting++
	sent, at := time.Now(), c.cluster()
	resp, err := askLeader[*kmsg.DeleteRecordsResponse](c, p, &kmsg.DeleteRecordsRequest{
		Version: 2, TimeoutMillis: millis(c.timeout / 2), Topics: []kmsg.DeleteRecordsRequestTopic{{
			Topic: p.topic.name, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: p.index, Offset: before}},
		}},
	})
	if err != nil {
		return err
	}
	p.topic.deleting--
	result := resp.Topics[0].Partitions[0]
	if result.ErrorCode == 0 && result.LowWatermark < before {
		c.s.failf("P17 watermark order: %v was deleted below offset %d, and starts at %d", p, before, result.LowWatermark)
	}
	if h, _ := at.historyOf(metadata.PartitionID{Topic: p.topic.id, Partition: p.index}); h != nil && result.ErrorCode == 0 && at == c.cluster() {
		at.notePurge(h, before, sent)
	}
	return c.expect(resp, result.ErrorCode, kerr.OffsetOutOfRange)
}

func (c *client) recreateTopic() error {
	among := c.s.partitions(transient)
	if len(among) == 0 {
		return nil
	}
	t := pick(among...).topic
	t.deleted = true
	insist(func() error { return c.deleteTopic(t) })
	next := t.successor()
	return retry(func() error { return c.create(next) })
}

func (c *client) deleteTopic(t *topic) error {
	resp, err := ask[*kmsg.DeleteTopicsResponse](c, c.anyBroker(), &kmsg.DeleteTopicsRequest{
		Version: 6, TimeoutMillis: millis(c.timeout), Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: t.id}},
	})
	if err == nil {
		err = c.expect(resp, resp.Topics[0].ErrorCode)
	}
	gone := c.cluster().image().TopicByID(t.id) == nil
	if err == nil && !gone {
		c.s.failf("P27 metadata monotone: topic %s was deleted and is still there", t.name)
	}
	if gone && errors.Is(err, kerr.UnknownTopicID) {
		return nil
	}
	return err
}

// setClock stays within the hour by which a broker lets timestamps be ahead.
func (c *client) setClock() error {
	s, m := c.s, pick(c.cluster().machines...)
	if s.Tiny.Has("log.cleaner.delete.retention.ms") {
		return nil // a replica needs its clock to tell whether it may have missed a tombstone
	}
	m.host.Skew = pick(0, 5*time.Second, 25*time.Minute) * pick[time.Duration](1, -1)
	s.leastSkew, s.mostSkew = min(s.leastSkew, m.host.Skew), max(s.mostSkew, m.host.Skew)
	s.tracef("CHORE the clock of %v is %v ahead", m, m.host.Skew)
	return nil
}
