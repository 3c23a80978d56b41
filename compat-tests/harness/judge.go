package harness

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Served returns a line for each topic, log, record and committed offset of a cluster that nobody writes to.
func (c Cluster) Served(ctx context.Context) (facts []string, err error) {
	add := func(format string, args ...any) { facts = append(facts, fmt.Sprintf(format, args...)) }
	err = c.call(ctx, func(ctx context.Context, cl *kgo.Client) error {
		admin := kadm.NewClient(cl)
		topics, err1 := admin.ListTopics(ctx)
		groups, err2 := admin.ListGroups(ctx)
		ends, err3 := admin.ListEndOffsets(ctx)
		if err := errors.Join(err1, err2, err3, ends.Error()); err != nil {
			return err
		}
		ends.Each(func(o kadm.ListedOffset) {
			add("%s-%d of topic %s ends at %d", o.Topic, o.Partition, topics[o.Topic].ID, o.Offset)
		})
		for _, committed := range []bool{false, true} {
			records, err := c.Read(ctx, ReadOptions{Committed: committed}, topics.Names()...)
			if err != nil {
				return err
			}
			for _, r := range records {
				content := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %d", r.Key, r.Value, r.Headers, r.Timestamp.UnixMilli()))
				add("%s-%d has %.8x at %d (committed only: %v)", r.Topic, r.Partition, content, r.Offset, committed)
			}
		}
		for _, g := range groups {
			if g.ProtocolType == "share" { // it has no committed offsets
				continue
			}
			offsets, err := admin.FetchOffsets(ctx, g.Group)
			if err := errors.Join(err, offsets.Error()); err != nil {
				return err
			}
			offsets.Each(func(o kadm.OffsetResponse) {
				add("group %s has %s-%d at %d %q", g.Group, o.Topic, o.Partition, o.At, o.Metadata)
			})
		}
		return nil
	})
	slices.Sort(facts)
	return facts, err
}

// JudgeByKafka exports the nodes, which are down. Apache Kafka rebuilds all indexes, and must serve the result of Served. It keeps running.
func (c Cluster) JudgeByKafka(ctx context.Context, bin string, served []string) error {
	err := c.Export(bin, KafkaVersion, "--override", "log.cleaner.enable=false", "--override", "log.initial.task.delay.ms=3600000",
		"--override", "initial.broker.registration.timeout.ms=300000")
	if err != nil {
		return err
	}
	for _, b := range c.Nodes {
		if err := b.RemoveIndexes(); err != nil {
			return err
		}
	}
	if err := StartAll(c.Nodes); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	if err := c.AwaitISR(ctx); err != nil {
		return err
	}
	return Until(ctx, 2*time.Second, func() error { // the coordinators may still be loading
		facts, err := c.Served(ctx)
		return cmp.Or(err, Unless(slices.Equal(facts, served), "only gregor served %q, and only Kafka serves %q", missing(served, facts), missing(facts, served)))
	})
}

// missing returns the first facts that a sorted list lacks.
func missing(facts, from []string) (lacking []string) {
	for _, fact := range facts {
		if _, found := slices.BinarySearch(from, fact); !found && len(lacking) < 10 {
			lacking = append(lacking, fact)
		}
	}
	return lacking
}
