// Command bench measures gregor beside Apache Kafka and beside the machine's
// floor (see floor/), in one run, and writes a report.
//
//	make bench            from the top of the tree: gregor's default, in about 18 minutes
//	go run . -caching     the scenarios with write caching, in about 45 minutes
//	go run . -quick       smaller sizes, to see whether something broke
//	go run . -only 4      one scenario
//
// What is measured is the broker's CPU time for the same bytes: on a small
// machine throughput says more about the client. The broker has one CPU, the
// client another; repetitions of all subjects take turns, so that what else the
// machine does hits all alike.
//
//	main.go       flags; bench.go: the settings and the brokers of a run
//	scenarios.go  the list of scenarios, each of which has a file of its own;
//	              selection.go: their reports
//	supervisor.go time limits; worker.go: the process that runs the scenarios
//	measure.go    repetitions, medians; jvm.go: warming Kafka up
//	client.go     a client that costs next to nothing: encoded requests are
//	              replayed, records are dropped in the kernel
//	traffic.go    many producers at a fixed rate; tail.go: their consumers
//	recording.go  batches of real producers, for replay
//	requests.go   requests whose answers are looked at; members.go: members of
//	              groups without a consumer behind them
//	subject.go    starting and asking brokers; cluster.go: three of them
//	bucket.go     an S3 server; tiered.go: brokers and topics that use it
//	beside.go     small writes (writer.go) beside bulk loads (beside_*.go)
//	proxy.go      delays between brokers; realproducer.go: real clients
//	streams.go    backups and links with a limit for each connection
//	largehost.go  the defaults for 64 cores
//	zones.go      replication through a bucket; zones_cluster.go: its brokers
//	full.go       a broker with full segments, for the scenarios in full_*.go
//	disk.go       a modelled disk (see disk/); durable*.go: its scenarios;
//	              disk_probe.go: W, and other calls to any disk
//	largetopics.go creating and removing thousands of partitions
//	grid_*.go     measuring the grid, whose points, aims and plot are in grid/
//	delay*.go     topics with a delay; share_retries.go: jobs that fail
//	machine.go    CPU, memory, load; profile.go: CPU profiles of gregor
//	report.go     a scenario's Markdown; document.go: the whole report; plot.go: SVG
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/gregor-broker/gregor/bench/grid"
)

// memoryFileSystem holds the data of the scenarios with very many partitions.
const memoryFileSystem = "/dev/shm"

// options are what only the supervisor uses.
type options struct {
	// list has the scenarios to run, and title is that of their report.
	list                []scenario
	title, out, scratch string
	limit               time.Duration
	patience            float64
}

func main() {
	if err := pinSelf(); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run() error {
	if addr := os.Getenv(writerVariable); addr != "" {
		return serveWrites(addr)
	}
	ignoreJavaOptions()
	b, opts, err := parseFlags()
	if err != nil {
		return err
	}
	if place := os.Getenv(workerVariable); place != "" {
		return b.work(place)
	}
	return b.supervise(opts)
}

func parseFlags() (b *bench, opts options, err error) {
	b = &bench{waits: measuringWaits, rates: sweepRates, floodCommits: 20_000, patience: failoverPatience}
	var profiles profiler
	quick := flag.Bool("quick", false, "small sizes: numbers that only show what broke")
	size := flag.Int64("size", 384, "MiB per repetition")
	only := flag.String("only", "", "scenarios to run, such as 1,4 (those of the main report: 1, 12, 15, 17 and 41)")
	caching := flag.Bool("caching", false, "run gregor with write caching, as any scenario outside the main report does; without -only, run all but 25, 29 to 31 and 41")
	flag.Func("points", "run only these points of the grid, such as 'java,40MB/s,200p,1KB,1b,modelled'; separate points with spaces, or repeat the flag", func(v string) error {
		points, err := grid.Parse(v)
		b.grid.points = append(b.grid.points, points...)
		return err
	})
	flag.Uint64Var(&b.grid.seed, "seed", 0, "seed of the grid's drawn points (a new seed)")
	flag.IntVar(&b.grid.draws, "draws", 2, "points that the grid draws beside its fixed points")
	flag.DurationVar(&b.grid.turn, "turn", 3*time.Second, "usual length of a turn in the grid; from 61s on, each turn includes a release of the journal")
	flag.Func("binary", "binary of gregor to measure, like $GREGOR_BIN (a build of the tree)", func(path string) error {
		path, err := filepath.Abs(path)
		return errors.Join(err, os.Setenv("GREGOR_BIN", path))
	})
	flag.StringVar(&opts.out, "out", "", "report to write, with the plot beside it (standard output, no plot)")
	flag.StringVar(&opts.scratch, "dir", "", "where the brokers keep their data, the same file system for all (a temporary directory)")
	flag.DurationVar(&opts.limit, "limit", 0, "time limit of the whole run; scenarios that it cuts off count as failed (none)")
	flag.Float64Var(&opts.patience, "patience", 1, "factor for the time limit of each scenario; raise it for larger sizes or a slow machine")
	flag.BoolVar(&b.noKafka, "no-kafka", false, "leave Apache Kafka out")
	flag.Func("baseline", "another binary of gregor, such as the last release, that takes turns with gregor and Kafka", func(path string) (err error) {
		b.tools.baseline, err = filepath.Abs(path)
		return err
	})
	flag.DurationVar(&b.warmup, "warmup", 20*time.Second, "usual time limit for warming Kafka up; a scenario takes a part or a multiple of it")
	flag.IntVar(&b.reps, "reps", 5, "repetitions; slow scenarios do fewer")
	flag.DurationVar(&b.latencyTime, "latency", 3*time.Second, "length of a repetition in the scenarios that run for a time")
	flag.DurationVar(&b.idle, "idle", 10*time.Second, "how long a broker rests before its memory is read")
	flag.IntVar(&b.groups, "groups", 1000, "groups that commit offsets")
	flag.IntVar(&b.members, "members", 500, "members of the group that rebalances")
	flag.IntVar(&b.offsets, "offsets", 1_000_000, "committed offsets that a coordinator loads")
	flag.IntVar(&b.consumers, "consumers", 10_000, "idle consumers")
	flag.IntVar(&b.backlog, "backlog", 150_000, "records that wait for a share group")
	flag.IntVar(&b.delayed.partitions, "delayed-partitions", 1000, "partitions of the topic with a delay")
	flag.IntVar(&b.delayed.waiting, "waiting", 1_000_000, "records that wait for their delay")
	flag.IntVar(&b.keys, "keys", 5_000_000, "keys that are compacted")
	flag.IntVar(&b.partitions, "partitions", 100_000, "partitions of the large failover")
	flag.IntVar(&b.buckets.partitions, "backup-partitions", 10_000, "partitions in a restore point, and of the broker that is scraped")
	flag.IntVar(&b.buckets.coldPartitions, "cold-partitions", 1000, "partitions that one fetch reads from the bucket, with 2 MiB each")
	flag.IntVar(&b.buckets.objects, "cold-objects", 520, "objects of the partition whose first record is read; above 512 that takes one more GET")
	flag.DurationVar(&b.buckets.interval, "backup-interval", time.Minute, "time between two restore points; scenario 25.4 takes three times as long")
	flag.IntVar(&b.full.partitions, "full-partitions", 500, "partitions of the full broker; scenario 31.1 has 0.4 and 4 times as many")
	segment := flag.Int64("segment", 1024, "MiB in a segment of the full broker")
	flag.BoolVar(&b.exclusive, "exclusive", true, "pause the brokers that are not measured, and raise the priority of latency measurements")
	flag.Func("producer", "a row of scenario 29.4 in place of the usual rows, such as 'Java linger.ms=20'; may be repeated", func(v string) error {
		b.producers = append(b.producers, v)
		return nil
	})
	flag.BoolVar(&b.calls, "syscalls", true, "count system calls (needs perf)")
	flag.BoolVar(&b.fill, "fill", true, "fill free memory with page cache first")
	flag.StringVar(&profiles.dir, "profiles", "", "directory for CPU profiles of gregor")
	flag.IntVar(&profiles.seconds, "profile-seconds", 10, "length of a profile, from the first measurement of gregor in its scenario")
	flag.Func("gregor", "key=value, a setting of gregor only, to see what it is worth; may be repeated", func(v string) error {
		b.tools.settings = append(b.tools.settings, v)
		return nil
	})
	flag.Parse()
	if b.grid.points != nil {
		// The grid warms the memory for each of its turns.
		err = setUnlessGiven(map[string]string{"only": gridScenario, "fill": "false", "size": "16"})
	}
	if *quick {
		err = errors.Join(err, setUnlessGiven(quickFlags))
	}
	if b.grid.turn <= 0 {
		err = errors.Join(err, errors.New("-turn must be positive"))
	}
	if err != nil {
		return nil, opts, err
	}
	opts.list, opts.title, err = selectScenarios(*only, *caching)
	b.tools.durable = opts.title == mainReport
	b.size, b.full.segment = *size*megabyte, *segment*megabyte
	if profiles.dir != "" {
		b.tools.profiler = &profiles
	}
	return b, opts, err
}

// quickFlags make everything small.
var quickFlags = map[string]string{
	"size": "128", "warmup": "2s", "reps": "3", "latency": "2s", "idle": "2s", "syscalls": "false", "fill": "false",
	"groups": "100", "members": "50", "offsets": "50000", "turn": "1s", "draws": "0",
	"consumers": "1000", "backlog": "30000", "keys": "500000", "partitions": "5000",
	"backup-partitions": "1000", "cold-partitions": "300", "cold-objects": "20", "backup-interval": "5s",
	"full-partitions": "50", "segment": "64", "delayed-partitions": "100", "waiting": "100000",
}

// setUnlessGiven sets the flags that have no value of their own yet.
func setUnlessGiven(values map[string]string) error {
	given := map[string]bool{}
	flag.Visit(func(f *flag.Flag) { given[f.Name] = true })
	for name, value := range values {
		if given[name] {
			continue
		}
		if err := flag.Set(name, value); err != nil {
			return err
		}
	}
	return nil
}

// supervise builds the programs, has workers run the scenarios, and writes the report after each scenario.
func (b *bench) supervise(opts options) (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if opts.limit > 0 {
		ctx, stop = context.WithTimeoutCause(ctx, opts.limit, fmt.Errorf("the run has reached its limit of %s", opts.limit))
		defer stop()
	}
	began := b.conditionsNow()
	if b.dir, err = os.MkdirTemp(opts.scratch, "gregor-bench-"); err != nil {
		return err
	}
	defer os.RemoveAll(b.dir)
	self, err := os.Executable()
	if err = errors.Join(err, b.tools.build(b.dir), b.touchMemory()); err != nil {
		return err
	}
	s := &supervisor{
		command: append([]string{self}, os.Args[1:]...), patience: opts.patience,
		place: workplace{Gregor: b.tools.gregor, Floor: b.tools.floor, Dir: b.dir, MemoryDir: memoryFileSystem},
		progress: func(results []result) error {
			last, ending := results[len(results)-1], "done"
			if last.Error != "" {
				ending = "FAILED: " + last.Error
			}
			b.logf("scenario %s took %.0f s, %s since the start: %s", last.number, last.took.Seconds(), time.Since(began.began).Round(time.Second), ending)
			if opts.out == "" && len(results) < len(opts.list) {
				return nil
			}
			return writeDocument(opts.out, opts.title, b.describe(began, opts.title), results)
		},
	}
	return s.run(ctx, opts.list)
}
