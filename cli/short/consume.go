package short

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/cli"
)

func newConsume(f *flags) *cobra.Command {
	c := &consumer{reading: reading{flags: f}}
	c.sink = c
	var latest bool
	cmd := &cobra.Command{
		Use:   "consume TOPIC...",
		Short: "Print the records of topics; with -f, keep waiting for new records",
		Example: `  gregor consume orders                  # all existing records
  gregor consume orders --from -10 -f    # the last ten of each partition, then new ones
  gregor consume orders -p 0 --from 2h --to 1h
  gregor consume orders --key ada        # the records of one key; --latest for the last one
  gregor consume orders -g clerks -f     # in a consumer group, which commits its offsets
  gregor consume orders -o json | jq .value
  gregor consume orders --format '{{.Offset}} {{.Header "trace"}} {{.Field "total"}}'
  gregor consume payments --decode       # Avro, Protobuf or JSON Schema as JSON`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, topics []string) error {
			props, err := f.properties()
			if err != nil {
				return err
			}
			props["isolation.level"] = cmp.Or(props["isolation.level"], "read_committed")
			if err := f.chooseGroup(props, c.group, c.noGroup); err != nil {
				return err
			}
			if err := c.prepareSearch(cmd, latest, props["group.id"], c.printer.decode); err != nil {
				return err
			}
			c.needsAll = (f.output == "json" || c.search != nil) && !c.follow && !cmd.Flags().Changed("waiting")
			if err := c.preparePrinter(cmd, props); err != nil {
				return err
			}
			defer c.printer.summarize()
			if c.showProgress || !cmd.Flags().Changed("progress") && isFile(cmd.OutOrStdout()) {
				defer c.progress.show(f.session.Err, "read")()
			}
			if props["group.id"] != "" {
				return c.asMember(cmd.Context(), props, topics)
			}
			return c.alone(cmd.Context(), props, topics)
		},
	}
	c.addFlags(cmd, "print")
	cmd.Flags().BoolVarP(&c.printer.keys, "keys", "k", false, "print keys, too, before a tab")
	cmd.Flags().BoolVar(&latest, "latest", false, "with --key, print only the latest record of each topic")
	cmd.Flags().StringVar(&c.format, "format", "", formatHelp)
	cmd.Flags().BoolVarP(&c.decode, "decode", "d", false, "print keys and values that have a schema as JSON; the default on a terminal and with --registry")
	cmd.Flags().BoolVar(&c.showProgress, "progress", false, "show progress on the terminal; the default if the output is a file")
	c.schemas = addSchemaFlags(f, cmd)
	return cmd
}

// consumer is the sink of consume.
type consumer struct {
	reading
	format               string
	decode, showProgress bool
	// needsAll says that the records which wait for their delay must not be left out by default.
	needsAll bool
	schemas  *schemaFlags
	printer  printer
}

// preparePrinter decodes by default only for a person: scripts rely on getting the bytes.
func (c *consumer) preparePrinter(cmd *cobra.Command, props cli.Properties) (err error) {
	p, out := &c.printer, cmd.OutOrStdout()
	p.target, p.out, p.warnings = out, bufio.NewWriterSize(out, 64<<10), c.session.Err
	p.json, p.uncommitted = c.output == "json", props["isolation.level"] != "read_committed"
	p.cluster = sync.OnceValues(func() (string, error) { return c.clusterID(cmd.Context(), props) })
	if cmd.Flags().Changed("format") {
		if p.json || p.keys {
			return errors.New("--format does not go with -o json or -k")
		}
		if p.format, err = parseFormat(c.format); err != nil {
			return err
		}
	}
	if !cmd.Flags().Changed("decode") {
		c.decode = c.schemas.registry.address != ""
		p.optional = !c.decode && !p.json && len(c.schemas.protoFiles) == 0 && isTerminal(out)
	}
	if p.decoder, err = c.schemas.decoder(cmd.Context(), c.decode || p.optional); p.decoder != nil {
		if p.decoder.Undecoded = p.warnUndecoded; props["group.id"] != "" && !p.optional {
			p.decoder.Undecoded = p.rejectUndecoded
		}
	}
	return err
}

// alone reads the selected partitions, at most up to where they end now unless it follows.
func (c *consumer) alone(ctx context.Context, props cli.Properties, topics []string) error {
	selected, err := c.selection()
	if err != nil {
		return err
	}
	selected.from.warnIfTimestamp(c.session.Err, "--from")
	selected.to.warnIfTimestamp(c.session.Err, "--to")
	client, err := c.connect(ctx, props)
	if err != nil {
		return err
	}
	admin, end := cli.NewAdmin(client), int64(cli.LastStable)
	if props["isolation.level"] != "read_committed" {
		end = cli.Latest
	}
	starts, ends, err := c.findOffsets(ctx, admin, selected, topics, end)
	client.Close()
	if err != nil {
		return cli.Refused(err)
	}
	if waiting := describeWaiting(ends); waiting != "" && c.needsAll { // an export or a search must not look complete
		return fmt.Errorf("%s; add --waiting to include them, or --waiting=false to leave them out", waiting)
	} else if waiting != "" && selected.onlyDue {
		fmt.Fprintf(c.session.Err, "%s; --waiting prints them too\n", waiting)
	}
	unread := ends.Err()
	if unread != nil && c.follow {
		fmt.Fprintf(c.session.Err, "warning: reading only the other partitions, because %v\n", unread)
	}
	err = c.between(ctx, props, starts.Known(), ends.Known())
	if err == nil && c.search != nil {
		err = c.search.finish(ctx, &c.printer)
	}
	return errors.Join(err, unread)
}

func (c *consumer) take(ctx context.Context, r *kgo.Record) error {
	if err := c.printer.print(ctx, r); err != nil {
		return err
	}
	c.progress.add(r)
	return nil
}

func (c *consumer) flush(ctx context.Context, records []*kgo.Record) ([]*kgo.Record, error) {
	err := c.printer.out.Flush()
	if err == nil && c.joining != nil {
		err = c.awaitNextProgram(ctx)
	}
	if err != nil {
		return nil, err
	}
	return records, nil
}
