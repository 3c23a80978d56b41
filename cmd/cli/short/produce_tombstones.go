package short

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/admin/recordjson"
	"github.com/gregor-broker/gregor/cmd/cli"
)

// tombstones waits for all keys of produce --tombstone, so that one pass through the topic finds their partitions. No hash can tell
// those, because libraries hash differently, and added partitions move keys.
type tombstones struct {
	inOrder []*tombstone
	byKey   map[string]*tombstone
}

type tombstone struct {
	record     recordjson.Record
	line       int
	partitions []int32
}

func (t *tombstones) add(r *recordjson.Record, line int) {
	if key := string(r.Key.Bytes); t.byKey[key] == nil {
		t.byKey[key] = &tombstone{record: *r, line: line}
		t.inOrder = append(t.inOrder, t.byKey[key])
	}
}

// take gets each record of the topic.
func (t *tombstones) take(_ context.Context, r *kgo.Record) error {
	if found := t.byKey[string(r.Key)]; found != nil && r.Key != nil && !slices.Contains(found.partitions, r.Partition) {
		found.partitions = append(found.partitions, r.Partition)
	}
	return nil
}

func (*tombstones) flush(context.Context, []*kgo.Record) ([]*kgo.Record, error) { return nil, nil }

// sendTombstones writes nothing unless it has read all partitions, and knows where each key belongs.
func (p *producer) sendTombstones(ctx context.Context, props cli.Properties, to *delivery) error {
	if len(p.tombstones.inOrder) == 0 {
		return nil
	}
	if err := p.readWholeTopic(ctx, props, p.topic, p.tombstones); err != nil {
		return fmt.Errorf("find the partitions of the keys: %w\nWith -p, the command writes to that partition without reading the topic", err)
	}
	if err := p.openDelivery(ctx, props, to); err != nil { // any earlier, it could create a misspelt topic
		return err
	}
	for _, t := range p.tombstones.inOrder {
		if len(t.partitions) == 0 {
			cause := fmt.Errorf("no partition of %s has the key %.100q; a binary key needs --key-format, and a key with a schema --key-subject", p.topic, t.record.Key.Bytes)
			if err := p.allowed.reject(unknownKeys, cause); err != nil {
				return atLine(t.line, err)
			}
			hashed, err := p.partitionOf(ctx, to, t.record.Key.Bytes)
			if err != nil {
				return err
			}
			t.partitions = []int32{max(hashed, 0)}
		}
	}
	for _, t := range p.tombstones.inOrder {
		for _, t.record.Partition = range t.partitions {
			if err := to.send(ctx, toKafka(&t.record), origin{t.line, -1}); err != nil {
				return atLine(t.line, err)
			}
		}
	}
	return nil
}

// readWholeTopic includes the records of open transactions and those that wait for their delay, because consumers will get them.
func (f *flags) readWholeTopic(ctx context.Context, props cli.Properties, topic string, sink recordSink) error {
	props = maps.Clone(props)
	maps.Copy(props, cli.Properties{"isolation.level": "read_uncommitted", "auto.offset.reset": "earliest", "group.id": ""})
	c := &reading{flags: f, sink: sink, most: -1, withWaiting: true}
	all, err := c.selection()
	if err != nil {
		return err
	}
	client, err := f.connect(ctx, props)
	if err != nil {
		return err
	}
	defer client.Close()
	admin := cli.NewAdmin(client)
	starts, ends, err := c.findOffsets(ctx, admin, all, []string{topic}, cli.Latest)
	if err := cmp.Or(err, admin.Incomplete()); err != nil {
		return cli.Refused(err)
	}
	return c.between(ctx, props, starts, ends)
}
