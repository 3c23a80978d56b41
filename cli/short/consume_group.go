package short

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/admin/records"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/backoff"
)

// chooseGroup sets group.id only to a group that the command line names. That of a client file usually belongs to an application, which
// would miss the records.
func (f *flags) chooseGroup(props cli.Properties, group string, noGroup bool) error {
	typed := slices.ContainsFunc(f.set, func(pair string) bool { return strings.HasPrefix(pair, "group.id=") })
	switch ofFile := props["group.id"]; {
	case group != "" || noGroup:
		props["group.id"] = group
	case ofFile != "" && !typed:
		return fmt.Errorf("the client file has group.id=%s; add --no-group to leave that group alone, or -g %[1]s to take its records and commit its offsets", ofFile)
	}
	return nil
}

// awaitNextProgram returns when the output has no unread records left in its pipe, so that they may be committed. Linux has no event
// for an empty pipe.
func (c *consumer) awaitNextProgram(ctx context.Context) error {
	pause, began, told := backoff.Backoff{First: 100 * time.Microsecond, Longest: 50 * time.Millisecond}, time.Now(), false
	for {
		switch unread, closed := unreadInPipe(c.printer.target); {
		case unread == 0:
			return nil
		case closed:
			return &os.PathError{Op: "write", Path: "standard output", Err: syscall.EPIPE}
		case !told && time.Since(began) > c.timeout:
			told = true
			fmt.Fprintln(c.session.Err, "waiting until the next program has read the records, before they are committed")
		}
		if pause.Wait(ctx) != nil {
			return errors.New("interrupted before the next program had read the last records, so these are not committed")
		}
	}
}

// exist looks for the topics before a member subscribes to them: that would create
// a topic whose name is misspelt, or wait for it.
func (c *consumer) exist(ctx context.Context, props cli.Properties, topics []string) error {
	client, err := c.connect(ctx, props)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	admin := cli.NewAdmin(client)
	all, err := partitions(ctx, admin, topics)
	if err == nil && !c.follow {
		ends, _ := admin.OffsetsAt(ctx, all, cli.Latest) // only for the note; the reader reports a partition that does not respond
		if waiting := describeWaiting(ends); waiting != "" {
			fmt.Fprintln(c.session.Err, waiting)
		}
	}
	return cli.Refused(err)
}

// asMember reads as one of a group. It ends, unless it follows, when it has caught up.
func (c *consumer) asMember(ctx context.Context, props cli.Properties, topics []string) error {
	if err := c.prepareMember(props); err != nil {
		return err
	}
	if err := c.exist(ctx, props, topics); err != nil {
		return err
	}
	return c.inGroup(ctx, props, topics, nil)
}

// prepareMember checks the options against a group, and sets where a new group begins.
func (c *reading) prepareMember(props cli.Properties) error {
	if c.only != nil || c.to != "" {
		return fmt.Errorf("-p and --to do not work in the consumer group %s, which assigns the partitions", props["group.id"])
	}
	if c.withWaiting {
		return fmt.Errorf("--waiting does not work in the consumer group %s, whose applications would miss those records", props["group.id"])
	}
	switch c.from {
	case "", "start":
		props["auto.offset.reset"] = cmp.Or(props["auto.offset.reset"], "earliest")
	case "end":
		props["auto.offset.reset"] = "latest"
	default:
		return fmt.Errorf("--from %s: a new group begins at start or end; gregor group reset moves one", c.from)
	}
	return nil
}

// inGroup commits what the sink has flushed, also after an error. ends may be nil.
func (c *reading) inGroup(ctx context.Context, props cli.Properties, topics []string, ends records.Ends) error {
	opts := []kgo.Opt{kgo.ConsumeTopics(topics...), kgo.KeepControlRecords()}
	if c.holdsPartitions {
		opts = append(opts, kgo.BlockRebalanceOnPoll())
	}
	r, err := c.newReader(ctx, props, opts...)
	if err != nil {
		return err
	}
	defer r.Close()
	c.joining = r.Joining()
	if err = c.read(ctx, r, ends); err == nil && c.most != 0 {
		if others := slices.SortedFunc(maps.Keys(ends), cli.TopicPartition.Compare); len(others) > 0 {
			err = fmt.Errorf("another member of %s has %s, whose records may not be copied yet", props["group.id"], cli.Names(others))
		}
	}
	return cmp.Or(err, r.Commit(ctx, c.timeout))
}
