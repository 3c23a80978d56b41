package short

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/admin/recordjson"
	"github.com/gregor-broker/gregor/admin/records"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/cli/internal/schemas"
)

// tombstones waits for all keys of produce --tombstone, so that one pass through the topic finds their partitions. No hash can tell
// those, because libraries hash differently, and added partitions move keys.
type tombstones struct {
	inOrder []*tombstone
	matcher *keyMatcher
	// hasSchema says that the command encodes and decodes the keys.
	hasSchema bool
	allowed   allowed
}

// tombstone is one key of the input.
type tombstone struct {
	typed, encoded []byte
	// unfit says why the key has no encoded form. An earlier schema may have written it all the same.
	unfit error
	line  int
	// places says where the key is. If a header names its schema there, consumers need that header to decode the tombstone.
	places map[keyPlace][]recordjson.Header
}

// keyPlace is what compaction takes for one key.
type keyPlace struct {
	partition int32
	key       string
}

func (p *producer) newTombstones() (*tombstones, error) {
	t := &tombstones{hasSchema: p.serializer.encoders[schemas.Key] != nil, allowed: p.allowed}
	decoder := &schemas.Decoder{Undecoded: func(*recordjson.Record, schemas.Part, error) {}} // take rejects such keys
	if t.hasSchema {
		var err error
		if decoder.Messages, err = p.schemas.messages(); err != nil {
			return nil, err
		}
		if target := p.serializer.target; target != nil {
			decoder.Registry = func() (*schemas.Registry, error) { return target, nil }
		}
	}
	t.matcher = newKeyMatcher(func(ctx context.Context, r *recordjson.Record) error {
		r.Topic = p.serializer.topic // with the context of the key's subject
		return decoder.Decode(ctx, r)
	})
	return t, nil
}

// addTombstone also looks for the key as its schema shows it, which may differ from the typed JSON in quotes and defaults.
func (p *producer) addTombstone(ctx context.Context, r *recordjson.Record, line int) error {
	all, t := p.tombstones, &tombstone{typed: r.Key.Bytes, line: line, places: map[keyPlace][]recordjson.Header{}}
	number := len(all.inOrder)
	all.inOrder = append(all.inOrder, t)
	all.matcher.Add(number, t.typed)
	if t.unfit = p.prepare(ctx, r); t.unfit != nil {
		return nil //nolint:nilerr // it matters only if no partition has the key
	}
	t.encoded, r.Headers = r.Key.Bytes, nil
	err := all.matcher.decode(ctx, r)
	all.matcher.AddForm(number, r.Key.Bytes, r.Key.Decoded)
	return err
}

// take gets each record of the topic.
func (t *tombstones) take(ctx context.Context, r *kgo.Record) error {
	numbers, undecoded, err := t.matcher.match(ctx, r)
	if undecoded != nil && t.hasSchema && schemas.Key.BeginsLikeID(undecoded) {
		return t.allowed.reject(undecodedKeys, fmt.Errorf("the key at offset %d of partition %d cannot be decoded, so it may be one of "+
			"those to delete; gregor consume --decode shows it", r.Offset, r.Partition))
	}
	for _, number := range numbers {
		t.inOrder[number].places[keyPlace{r.Partition, string(r.Key)}] = schemas.Key.IDHeaders(new(fromKafka(r)))
	}
	return err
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
		if len(t.places) == 0 {
			if err := p.placeUnknownKey(ctx, to, t); err != nil {
				return atLine(t.line, err)
			}
		}
	}
	sent := map[keyPlace]bool{} // the input may have a key twice, also in two spellings
	for _, t := range p.tombstones.inOrder {
		for _, place := range slices.SortedFunc(maps.Keys(t.places), keyPlace.compare) {
			if sent[place] {
				continue
			}
			sent[place] = true
			r := recordjson.Record{Partition: place.partition, Key: recordjson.Data{Bytes: []byte(place.key)}}
			r.Headers = slices.Concat(t.places[place], p.headers)
			if err := to.send(ctx, toKafka(&r), origin{line: t.line}); err != nil {
				return atLine(t.line, err)
			}
		}
	}
	return nil
}

func (a keyPlace) compare(b keyPlace) int {
	return cmp.Or(cmp.Compare(a.partition, b.partition), cmp.Compare(a.key, b.key))
}

func (p *producer) placeUnknownKey(ctx context.Context, to *delivery, t *tombstone) error {
	cause := fmt.Errorf("no partition of %s has the key %.100q", p.topic, t.typed)
	switch {
	case t.unfit != nil:
		return fmt.Errorf("%w\n%w", cause, t.unfit)
	case !p.tombstones.hasSchema:
		cause = fmt.Errorf("%w; a binary key needs --key-format, and a key with a schema --key-subject", cause)
	}
	if err := p.allowed.reject(unknownKeys, cause); err != nil {
		return err
	}
	if err := p.choosePartitioner(ctx, to, nil); err != nil && !errors.Is(err, records.ErrNoHashFits) { // no partition keeps an old value
		return err
	}
	hashed, err := p.partitionOf(ctx, to, t.encoded)
	t.places[keyPlace{max(hashed, 0), string(t.encoded)}] = nil
	return err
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
	starts, ends, err := c.findOffsets(ctx, cli.NewAdmin(client), all, []string{topic}, cli.Latest)
	if err := cmp.Or(err, ends.Err()); err != nil {
		return cli.Refused(err)
	}
	return c.between(ctx, props, starts.Known(), ends.Known())
}
