package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/compat-tests/failover/internal/probes"
	"github.com/gregor-broker/gregor/compat-tests/failover/internal/score"
	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// board is one run of the scoreboard.
type board struct {
	lab             *lab
	brokers         []string
	days            []day
	columns         []column
	every, maxPause time.Duration
	upgradeFrom     string
	// jvm runs the Java clients of all days, if there are any.
	jvm probes.Probe
	// kafka is a healthy cluster that the previous day has left, or nil.
	kafka *cluster
}

func scoreboard(flags *flag.FlagSet) func(context.Context, *lab) error {
	var b board
	choiceFlag(flags, &b.brokers, "brokers", brokers, func(name string) string { return name })
	choiceFlag(flags, &b.days, "days", days, func(d day) string { return d.name })
	choiceFlag(flags, &b.columns, "clients", columns, func(c column) string { return c.Name })
	flags.DurationVar(&b.every, "every", 50*time.Millisecond, "the time between a producer's records on each of three partitions")
	flags.DurationVar(&b.maxPause, "max-pause", time.Second,
		"the longest pause of a default Java or librdkafka producer in a planned change or beside a careless application; "+
			"consumers get their library's backoff in addition; 0 judges no time")
	flags.StringVar(&b.upgradeFrom, "upgrade-from", "", "the commit or the binary of the previous release, for the days upgrade and rollback")
	secure := flags.Bool("secure", false, "use SASL_SSL with SCRAM on all listeners, and an authorizer")
	return func(ctx context.Context, l *lab) (err error) {
		b.lab = l
		if b.every < time.Millisecond {
			return errors.New("-every must be at least 1ms")
		}
		if *secure {
			if err := harness.Secure(l.dir); err != nil {
				return err
			}
		}
		if err := b.findPreviousRelease(); err != nil {
			return err
		}
		if slices.ContainsFunc(b.columns, func(c column) bool { return c.library == "java" }) {
			if b.jvm, err = probes.Start("java"); err != nil {
				return err
			}
			defer func() { err = errors.Join(err, b.jvm.Close()) }()
		}
		return b.run(ctx)
	}
}

// choiceFlag defines a flag that chooses items by their names, or by patterns such as kill-*. The default is all items.
func choiceFlag[T any](flags *flag.FlagSet, chosen *[]T, flagName string, all []T, nameOf func(T) string) {
	names := namesIn(all, nameOf)
	*chosen = all
	flags.Func(flagName, "`names` or patterns, separated by commas (default: "+strings.Join(names, ",")+")", func(list string) error {
		wanted := map[string]bool{}
		for pattern := range strings.SplitSeq(list, ",") {
			found := false
			for _, name := range names {
				if ok, _ := path.Match(pattern, name); ok { // a malformed pattern matches nothing
					wanted[name], found = true, true
				}
			}
			if !found {
				return fmt.Errorf("%q matches none of %s", pattern, strings.Join(names, ", "))
			}
		}
		*chosen = slices.DeleteFunc(slices.Clone(all), func(item T) bool { return !wanted[nameOf(item)] })
		return nil
	})
}

func namesIn[T any](items []T, nameOf func(T) string) (names []string) {
	for _, item := range items {
		names = append(names, nameOf(item))
	}
	return names
}

// findPreviousRelease turns upgradeFrom into the path of a binary, if a day needs one.
func (b *board) findPreviousRelease() error {
	if !slices.Contains(b.brokers, "gregor") || !slices.ContainsFunc(b.days, func(d day) bool { return d.upgrades }) {
		return nil
	}
	if b.upgradeFrom == "" {
		return errors.New("the days upgrade and rollback need -upgrade-from, which make days sets")
	}
	_, err := os.Stat(b.upgradeFrom)
	if err == nil {
		b.upgradeFrom, err = filepath.Abs(b.upgradeFrom)
	} else {
		b.upgradeFrom, err = harness.BuildGregorOf(b.upgradeFrom, b.lab.dir)
	}
	return err
}

// run plays each day whatever became of the day before. After an interrupt, it prints the rows that it has.
func (b *board) run(ctx context.Context) error {
	var failures []string
	rowsByDay := make([][]score.Row, len(b.days))
	for _, broker := range b.brokers {
		for i, d := range b.days {
			if ctx.Err() != nil || d.onlyGregor && broker == "kafka" {
				continue
			}
			row, err := b.play(ctx, broker, d)
			if err != nil {
				fmt.Println(err)
				failures = append(failures, fmt.Sprintf("%s could not be played on %s", d.name, broker))
				continue
			}
			fmt.Println(row)
			rowsByDay[i] = append(rowsByDay[i], row)
			if broker == "gregor" {
				failures = append(failures, row.Broken(b.maxPause)...)
			}
		}
	}
	fmt.Printf("\n%s\n%s\n\n", score.Table(slices.Concat(rowsByDay...)), score.Legend)
	fmt.Print(score.PressureTable(slices.Concat(rowsByDay...)))
	if len(failures) > 0 {
		return errors.New(strings.Join(failures, "\nFAIL: "))
	}
	return ctx.Err()
}

// play gives gregor a new cluster for each day, because its failure detector is more patient with a node that has paused before.
// Apache Kafka keeps its cluster, and so its warm JVMs.
func (b *board) play(ctx context.Context, broker string, d day) (row score.Row, err error) {
	c := b.kafka
	if b.kafka = nil; c == nil || d.containerMiB > 0 {
		switch {
		case d.containerMiB > 0:
			c, err = b.lab.startSmall(ctx, b.lab.binaryOf(broker), d.containerMiB)
		case d.beginsAlone:
			c, err = b.lab.startAlone(ctx)
		case d.upgrades:
			c, err = b.lab.startDefault(ctx, b.upgradeFrom, 1)
		default:
			c, err = b.lab.startDefault(ctx, b.lab.binaryOf(broker), 1)
		}
		if err != nil {
			return row, err
		}
	}
	fmt.Printf("%s %s on %s in %s; load average %s\n", time.Now().Format(time.TimeOnly), d.name, broker, filepath.Base(c.dir), loadAverage())
	t := dayTrial{cluster: c, board: b, day: d, produced: d.name + "-produced", consumed: d.name + "-consumed"}
	if row, err = t.run(ctx); err == nil && broker == "kafka" && len(c.Nodes) == voters && d.containerMiB == 0 && d.idlePartitions == 0 {
		b.kafka = c
	}
	return row, err
}
