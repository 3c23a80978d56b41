package kafka

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/cli"
)

// recordSource is a consumer or a member of a share group.
type recordSource interface {
	Poll(ctx context.Context, most int) ([]*kgo.Record, error)
	MarkRead(records ...*kgo.Record)
	Commit(ctx context.Context, within time.Duration) error
	Close()
}

// reader prints records until it has enough.
type reader struct {
	*call
	// logger is the class under which Kafka's tool logs.
	logger string
	from   recordSource
	print  printer
	out    *bufio.Writer
	// most is how many records there may be, -1 for any number, and idle how long none may come.
	most, count int64
	idle        time.Duration
}

// leastConnectWait keeps a short timeout for records from cutting off a handshake.
const leastConnectWait = 5 * time.Second

func (c *call) newReader(logger string) (r *reader, err error) {
	a := c.arguments()
	r = &reader{call: c, logger: logger, out: bufio.NewWriterSize(c.Out, 64<<10), most: -1, idle: century}
	if c.has("max-messages") {
		r.most = int64(a.int32("max-messages"))
	}
	if idle := a.millis("timeout-ms"); c.has("timeout-ms") && idle >= 0 {
		r.idle = max(idle, time.Millisecond)
	}
	r.print, err = c.formatter()
	return r, cmp.Or(a.err, err)
}

func (r *reader) dial(ctx context.Context, props cli.Properties) func(...kgo.Opt) (*kgo.Client, error) {
	return r.dialer(ctx, props, max(r.idle, leastConnectWait))
}

func (r *reader) run(ctx context.Context) error {
	defer r.from.Close()
	err := cmp.Or(r.read(ctx), r.from.Commit(ctx, 10*time.Second))
	fmt.Fprintf(r.Err, "Processed a total of %d messages\n", r.count)
	if r.has("enable-systest-events") {
		fmt.Fprintln(r.Out, "shutdown_complete")
	}
	return err
}

func (r *reader) read(ctx context.Context) error {
	const terminating = "Error processing message, terminating consumer process: "
	for r.most < 0 || r.count < r.most {
		batch := 10_000
		if r.most >= 0 {
			batch = int(min(r.most-r.count, int64(batch)))
		}
		waiting, cancel := context.WithTimeout(ctx, r.idle)
		records, failed := r.from.Poll(waiting, batch)
		cancel()
		switch err := r.show(records); {
		case err != nil || ctx.Err() != nil:
			return err
		case failed != nil:
			r.logError(r.logger, terminating, thrown(cli.Refused(failed)))
			return status(1)
		case len(records) == 0: // scripts read to the end in this way, so it is no failure
			r.logError(r.logger, terminating, "org.apache.kafka.common.errors.TimeoutException")
			return nil
		}
	}
	return nil
}

// show prints records. Only what has been printed counts as read by the group.
func (r *reader) show(records []*kgo.Record) (failed error) {
	for i, record := range records {
		r.count++
		if failed = r.showOne(record); failed != nil {
			records = records[:i]
			break
		}
	}
	if err := r.out.Flush(); err != nil {
		fmt.Fprintln(r.Err, "Unable to write to standard out, closing consumer.")
		return err
	}
	r.from.MarkRead(records...)
	return failed
}

func (r *reader) showOne(record *kgo.Record) error {
	switch err := r.print(r.out, record); {
	case err != nil && r.has("skip-message-on-error"):
		r.logError(r.logger, "Error processing message, skipping this message: ", thrown(err))
	case err != nil && r.has("reject-message-on-error"):
		r.logError(r.logger, "Error processing message, rejecting this message: ", thrown(err))
		record.Ack(kgo.AckReject)
	default:
		return err
	}
	return nil
}
