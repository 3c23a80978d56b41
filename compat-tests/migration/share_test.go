package migration

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// sharers is a share group, which has finished with every other record of the topic "shared".
const sharers = "sharers"

// mostShared is how many records the topic has.
const mostShared = 40

func (c *contents) share() {
	if !harness.AtLeast(c.release, 4, 2) {
		return
	}
	c.create("shared", 2)
	c.set(kmsg.ConfigResourceTypeGroupConfig, sharers, "share.auto.offset.reset", "earliest")
	// Only one batch has records that the member gives back. They would reach their delivery limit while it waited for other records.
	var batches [2][]*kgo.Record
	even := func(n int) bool { return n%2 == 0 }
	for n := range mostShared {
		partition := int32(1)
		if even(n) && n < mostShared/2 {
			partition = 0
		}
		batches[partition] = append(batches[partition], &kgo.Record{Topic: "shared", Partition: partition, Value: []byte(strconv.Itoa(n))})
	}
	c.shared = map[int]bool{}
	for _, batch := range batches {
		c.produce(c.cl, batch...)
		maps.Copy(c.shared, c.sharedUntil(mostShared/4, even))
	}
}

// sharedUntil has a member finish with so many records, which a function chooses; the others it gives back.
func (c *contents) sharedUntil(want int, finish func(n int) bool) map[int]bool {
	c.t.Helper()
	failed := make(chan error, 100)
	m := client(c.t, c.addr, kgo.ShareGroup(sharers), kgo.ConsumeTopics("shared"), kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
		for _, r := range results {
			if r.Err != nil {
				failed <- r.Err
			}
		}
	}))
	defer m.Close()
	ctx, cancel := context.WithTimeout(c.t.Context(), 2*time.Minute)
	defer cancel()
	done := map[int]bool{}
	for len(done) < want {
		fetches := m.PollFetches(ctx)
		must(c.t, fetches.Err())
		for _, r := range fetches.Records() {
			n, err := strconv.Atoi(string(r.Value))
			must(c.t, err)
			if !finish(n) {
				r.Ack(kgo.AckRelease)
				continue
			}
			if done[n] || c.shared[n] {
				c.t.Errorf("record %d comes again, though the group has finished with it", n)
			}
			r.Ack(kgo.AckAccept)
			done[n] = true
		}
		must(c.t, m.FlushAcks(ctx))
	}
	select {
	case err := <-failed:
		c.t.Errorf("acknowledge: %v", err)
	default:
	}
	return done
}

// shareOffsets are where a share group is in each partition.
func (p *picture) shareOffsets(group string) {
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	g := kmsg.NewDescribeShareGroupOffsetsRequestGroup()
	g.GroupID = group
	req.Groups = append(req.Groups, g)
	answer, err := req.RequestWith(p.t.Context(), p.cl)
	must(p.t, err)
	for _, g := range answer.Groups {
		for _, topic := range g.Topics {
			for _, part := range topic.Partitions {
				p.add("share group %s: %s", group, fmt.Sprint(topic.Topic, "-", part.Partition, " from ", part.StartOffset, " lag ", part.Lag, " error ", part.ErrorCode))
			}
		}
	}
}

func (c *contents) shareOn(t *testing.T) {
	t.Helper()
	if len(c.shared) != mostShared/2 {
		return
	}
	for n := range c.sharedUntil(mostShared/2, func(int) bool { return true }) {
		c.shared[n] = true
	}
}

// rewindShares makes the share group get all records again.
func (c *contents) rewindShares() {
	if c.shared == nil {
		return
	}
	must(c.t, harness.Run(world.Dir, world.Gregor(c.t), "kafka-share-groups", "--bootstrap-server", c.addr,
		"--reset-offsets", "--group", sharers, "--topic", "shared", "--to-earliest", "--execute"))
	c.shared = nil
	c.sharedUntil(mostShared, func(int) bool { return true })
}
