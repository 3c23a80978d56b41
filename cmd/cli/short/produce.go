package short

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/cmd/cli"
	"github.com/gregor-broker/gregor/internal/outcome"
)

func newProduce(f *flags) *cobra.Command {
	var separator, compression string
	var headers []string
	var partition int32
	cmd := &cobra.Command{
		Use:   "produce TOPIC [VALUE...]",
		Short: "Produce records from the arguments, or from each line of standard input",
		Example: `  gregor produce orders 'one coffee' 'two teas'
  gregor produce orders -k : < orders.txt       # lines are KEY:VALUE`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			props, err := f.properties()
			if err != nil {
				return err
			}
			props["compression.type"] = cmp.Or(compression, props["compression.type"])
			if f.given("timeout") { // otherwise records outlast the restart of a broker
				props["delivery.timeout.ms"] = strconv.FormatInt(f.timeout.Milliseconds(), 10)
			}
			p := &producer{flags: f, out: cmd.OutOrStdout(), topic: args[0], separator: separator, partition: partition}
			for _, pair := range headers {
				key, value, ok := strings.Cut(pair, "=")
				if !ok {
					return fmt.Errorf("-H %s is not of the form key=value", pair)
				}
				p.headers = append(p.headers, kgo.RecordHeader{Key: key, Value: []byte(value)})
			}
			return p.run(cmd.Context(), props, args[1:])
		},
	}
	cmd.Flags().StringVarP(&separator, "key", "k", "", "what stands between key and value; without it there is no key")
	cmd.Flags().StringArrayVarP(&headers, "header", "H", nil, "a header of all records, as key=value; may be repeated")
	cmd.Flags().Int32VarP(&partition, "partition", "p", -1, "the partition; -1 lets the key decide")
	cmd.Flags().StringVarP(&compression, "compression", "z", "", "gzip, snappy, lz4 or zstd")
	return cmd
}

type producer struct {
	*flags
	out       io.Writer
	topic     string
	separator string
	partition int32
	headers   []kgo.RecordHeader

	mu     sync.Mutex
	count  int64
	failed error
	// unconfirmed counts the records that failed without a refusal.
	unconfirmed int64
}

func (p *producer) run(ctx context.Context, props cli.Properties, values []string) error {
	limit, err := props.MaxRequestSize()
	if err != nil {
		return err
	}
	to, err := cli.NewProducer(props, p.topic, func(opts ...kgo.Opt) (*kgo.Client, error) {
		if p.partition >= 0 {
			opts = append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()))
		}
		return p.connect(ctx, props, opts...)
	})
	if err != nil {
		return err
	}
	defer to.Close()
	for _, value := range values {
		if err = p.send(ctx, to, []byte(value)); err != nil {
			break
		}
	}
	if len(values) == 0 {
		err = cli.Until(ctx, func() error { return p.sendLines(ctx, to, cli.NewLines(p.session.In, int(limit))) })
		if ctx.Err() != nil {
			err = errors.New("interrupted before the end of the input")
			if p.session.Interactive() {
				err = nil // that is how one ends it
			}
		}
	}
	// What was read before an error is written all the same.
	err = cmp.Or(to.Flush(ctx), err)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.output != "json" {
		noun := "records"
		if p.count == 1 {
			noun = "record"
		}
		fmt.Fprintf(p.session.Err, "%d %s written to %s\n", p.count, noun, p.topic)
	}
	if p.unconfirmed > 0 {
		fmt.Fprintf(p.session.Err, "%d more got no acknowledgment, and may have been written\n", p.unconfirmed)
	}
	if errors.Is(p.failed, kgo.ErrRecordTimeout) { // the client does not pass the broker's message on
		p.failed = fmt.Errorf("%w\nA topic accepts no records while too few replicas are in sync, while a disk is full, or while it is a mirror topic: "+
			"see `gregor topic describe`, `gregor health` and `gregor follow status`", p.failed)
	}
	return errors.Join(p.failed, err)
}

func (p *producer) sendLines(ctx context.Context, to *cli.Producer, lines *cli.Lines) error {
	if p.session.Interactive() {
		fmt.Fprintf(p.session.Err, "Each line becomes a record of %s. Ctrl-D ends.\n", p.topic)
	}
	for number := 1; ctx.Err() == nil; number++ {
		line, err := lines.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		var long *cli.LongLineError
		if errors.As(err, &long) {
			p.fail(fmt.Errorf("line %d: %w", number, err))
			continue
		}
		if err == nil {
			err = p.send(ctx, to, line)
		}
		if err != nil {
			return fmt.Errorf("line %d: %w", number, err)
		}
	}
	return ctx.Err()
}

// fail keeps the first error: most often the rest fails alike.
func (p *producer) fail(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failed = cmp.Or(p.failed, err)
}

func (p *producer) send(ctx context.Context, to *cli.Producer, line []byte) error {
	r := &kgo.Record{Value: line, Headers: p.headers, Partition: max(p.partition, 0)}
	if p.separator != "" {
		key, value, ok := strings.Cut(string(line), p.separator)
		if !ok {
			return fmt.Errorf("no key: there is no %q in it", p.separator)
		}
		r.Key, r.Value = []byte(key), []byte(value)
	}
	to.Send(ctx, r, func(r *kgo.Record, err error) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if err != nil {
			p.failed = cmp.Or(p.failed, cli.Refused(err))
			if errors.Is(err, kgo.ErrRecordTimeout) || outcome.Of(err) == outcome.Unknown {
				p.unconfirmed++
			}
			return
		}
		p.count++
		if p.output == "json" {
			p.failed = cmp.Or(p.failed, writeRecord(p.out, r))
		}
	})
	return nil
}
