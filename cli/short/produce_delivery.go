package short

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/admin/outcome"
	"github.com/gregor-broker/gregor/admin/recordjson"
	"github.com/gregor-broker/gregor/admin/records"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/text"
)

// delivery writes the records of produce or copy, and counts what became of them.
type delivery struct {
	topic string
	// producer is nil in a dry run.
	producer *cli.Producer
	// echo gets each written record as JSON. It may be nil.
	echo io.Writer
	// namesLines adds the line of the input to a broker's error.
	namesLines bool
	// noteLoss may be nil. It is told of each record that is not written, and adds the origin to the error.
	noteLoss func(*kgo.Record, origin, error) error
	// hash may be nil. It replaces the hash of the client's default partitioner.
	hash func() *records.Partitioner
	// partitions is how many the topic has, or 0 if that is unknown or does not matter.
	partitions int32
	progress   recordProgress

	mu     sync.Mutex
	failed error
	// namesCause says that failed belongs to an invalid record, and not to another record of its batch.
	namesCause bool
	// unconfirmed counts the records that failed without a refusal.
	unconfirmed int64
	tombstones  int64
}

// origin is where a record comes from. In a copy, line is the offset. Only a copy sets the partition.
type origin struct {
	line      int
	partition int32
	// buffer is nil unless the record's key and value may be overwritten after its delivery.
	buffer *lineBuffer
}

// open connects. With manual, records go to the partitions that they name.
func (d *delivery) open(ctx context.Context, f *flags, props cli.Properties, manual bool) (err error) {
	var client *kgo.Client
	d.producer, err = cli.NewProducer(props, d.topic, func(opts ...kgo.Opt) (_ *kgo.Client, err error) {
		if manual {
			opts = append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()))
		} else if d.hash != nil {
			opts = append(opts, cli.HashKeysWith(d.hash))
		}
		client, err = f.connect(ctx, props, opts...)
		return client, err
	})
	if err == nil && manual {
		ctx, cancel := context.WithTimeout(ctx, f.timeout)
		defer cancel()
		all, _ := partitions(ctx, cli.NewAdmin(client), []string{d.topic}) // the first record creates the topic, or gets the error
		d.partitions = int32(len(all))
	}
	return err
}

func (d *delivery) send(ctx context.Context, r *kgo.Record, from origin) error {
	switch {
	case d.producer == nil:
		r.Topic, r.Offset = d.topic, -1
		d.finish(r, from, nil)
	case d.partitions > 0 && r.Partition >= d.partitions:
		return fmt.Errorf("partition: %s has no partition %d; its last partition is %d", d.topic, r.Partition, d.partitions-1)
	default:
		d.producer.Send(ctx, r, func(r *kgo.Record, err error) { d.finish(r, from, err) })
	}
	return nil
}

func (d *delivery) finish(r *kgo.Record, from origin, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err == nil && r.Value == nil {
		d.tombstones++
	}
	if err != nil {
		tooLarge := errors.Is(err, kerr.MessageTooLarge)
		isCause := cli.CausedRejection(err)
		if errors.Is(err, kgo.ErrRecordTimeout) || outcome.Of(err) == outcome.Unknown {
			d.unconfirmed++
		}
		if d.noteLoss != nil {
			err = d.noteLoss(r, from, err)
		} else if err = cli.Refused(err); d.namesLines || isCause {
			err = atLine(from.line, err)
		}
		if isCause && !d.namesCause {
			d.failed, d.namesCause = err, true
		}
		if tooLarge { // the client reports its own limit with the broker's error
			err = fmt.Errorf("%w\nThe limits are -X max.request.size before compression (-z), and the topic's max.message.bytes after compression", err)
		}
	} else if d.progress.add(r); d.echo != nil {
		written := fromKafka(r)
		_, err = d.echo.Write(recordjson.Append(nil, &written))
	}
	d.failed = cmp.Or(d.failed, err)
	if from.buffer != nil {
		lineBuffers.Put(from.buffer)
	}
}

// fail keeps the first error: most often the rest fails alike.
func (d *delivery) fail(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.failed = cmp.Or(d.failed, err)
}

// hasFailed ignores a reader of the echo that has seen enough, because the command then exits with 0.
func (d *delivery) hasFailed() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.failed != nil && !cli.OutputClosed(d.failed)
}

func (d *delivery) hasWrittenNothing() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.progress.records.Load()+d.unconfirmed == 0
}

func (d *delivery) flush(ctx context.Context) error {
	if d.producer == nil {
		return nil
	}
	return d.producer.Flush(ctx)
}

// close flushes. If that is interrupted, the records that are left count as unconfirmed.
func (d *delivery) close(ctx context.Context) error {
	if d.producer == nil {
		return nil
	}
	err := d.producer.Flush(ctx)
	if d.producer.Close(); err != nil {
		_ = d.producer.Flush(ctx) // it awaits only the callbacks, and the first error says more
	}
	return err
}

func (d *delivery) verb() string {
	if d.producer == nil {
		return "would be written"
	}
	return "written"
}

// summarize prints the counts, and adds the delivery's error to that of the input.
func (d *delivery) summarize(out io.Writer, err error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.echo == nil || cmp.Or(d.failed, err) != nil {
		summary := fmt.Sprintf("%s %s to %s", text.Count(d.progress.records.Load(), "record"), d.verb(), d.topic)
		if d.tombstones > 0 {
			summary += fmt.Sprintf(", including %d with a null value (tombstones)", d.tombstones)
		}
		fmt.Fprintln(out, summary)
	}
	if d.unconfirmed > 0 {
		fmt.Fprintf(out, "%d more got no acknowledgment, and may have been written\n", d.unconfirmed)
	}
	if errors.Is(d.failed, kgo.ErrRecordTimeout) { // the client does not pass the broker's message on
		d.failed = fmt.Errorf("%w\nA broker may hang, too few replicas may be in sync, a disk may be full, or the topic may be a mirror topic: "+
			"see `gregor doctor`, `gregor topic describe` and `gregor follow status`", d.failed)
	}
	return errors.Join(d.failed, err)
}
