// Command sim runs whole clusters in simulated time, each from a seed, and checks them against design/invariants.md.
// README.md in this directory describes it. It builds the command in play with an overlay, and runs one process per seed.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"
)

type options struct {
	seed           uint64
	count, workers int
	budget, length time.Duration
	trace, twice   bool
	each, follow   bool
	reach, bucket  bool
	zones          bool
	plant, keep    string
	focus          string
	upgradeFrom    string
}

// focuses are the names of play/focus.go.
var focuses = []string{"replication", "transactions", "groups", "share-groups", "everything"}

// mostFindings ends a search of code that is broken throughout.
const mostFindings = 50

func main() {
	var o options
	flag.Uint64Var(&o.seed, "seed", 0, "the first seed; 0 picks one")
	flag.IntVar(&o.count, "count", 0, "how many seeds to play, however long that takes unless -for is given too; 0 leaves it to -for")
	flag.DurationVar(&o.budget, "for", 10*time.Minute, "CPU time after which no seed begins; with -plant, for each fault")
	flag.DurationVar(&o.length, "length", 5*time.Minute, "simulated time of each seed")
	flag.IntVar(&o.workers, "parallel", runtime.GOMAXPROCS(0), "how many seeds play at a time")
	flag.BoolVar(&o.trace, "trace", false, "play one seed and print all that happens")
	flag.BoolVar(&o.twice, "twice", false, "play each seed twice; any difference is a finding")
	flag.BoolVar(&o.each, "each", false, "print a line for each seed, with the totals so far")
	flag.BoolVar(&o.follow, "follow", false, "every seed plays a source and its follower; otherwise a few of them do")
	flag.BoolVar(&o.bucket, "bucket", false, "every seed has a bucket, with tiered topics, and mostly with a restore; otherwise a quarter of them do")
	flag.BoolVar(&o.zones, "zones", false, "every seed replicates between racks through a bucket; otherwise a sixth of them do")
	flag.StringVar(&o.focus, "focus", "", "every seed plays one of the parts "+strings.Join(focuses, ", ")+"; otherwise each seed picks one")
	flag.BoolVar(&o.reach, "reach", false, "list the branches of coordinator, metadata, replication and storage that no seed takes")
	flag.StringVar(&o.plant, "plant", "", "measure how long it takes to find planted faults: seams (between the parts of 0.3.0), "+
		"all (earlier ones of gregor), reported (of other brokers), rules (of the guarantees), journal, journal-slips, "+
		"traps (with -follow), bucket (with -bucket), or names with commas")
	flag.StringVar(&o.keep, "keep", "", "a directory for the traces of seeds with findings")
	flag.StringVar(&o.upgradeFrom, "upgrade-from", "", "a commit or tag: clusters begin with that release and are rolled to today's code")
	flag.Parse()
	limited := o.count == 0
	flag.Visit(func(f *flag.Flag) { limited = limited || f.Name == "for" })
	if !limited {
		o.budget = math.MaxInt64
	}
	if o.seed == 0 {
		o.seed = 1 + rand.Uint64N(1e12)
	}
	if err := simulate(o); err != nil {
		fmt.Fprintln(os.Stderr, "sim:", err)
		os.Exit(1)
	}
}

// check comes before the build, which takes minutes.
func (o options) check() error {
	switch {
	case o.workers < 1 || o.count < 0 || o.budget <= 0 || o.length <= 0:
		return errors.New("-count, -for, -length and -parallel must be positive")
	case o.focus != "" && !slices.Contains(focuses, o.focus):
		return fmt.Errorf("-focus %q is none of %s", o.focus, strings.Join(focuses, ", "))
	case o.follow && o.upgradeFrom != "" || o.focus != "" && (o.follow || o.upgradeFrom != ""):
		return errors.New("-focus, -follow and -upgrade-from exclude each other")
	case (o.bucket || o.zones) && (o.follow || o.upgradeFrom != ""):
		return errors.New("-bucket and -zones exclude -follow and -upgrade-from")
	case o.reach && (o.trace || o.plant != ""):
		return errors.New("-reach excludes -trace and -plant")
	case o.keep != "":
		return os.MkdirAll(o.keep, 0o750)
	}
	return nil
}

func simulate(o options) error {
	if flag.NArg() > 0 {
		return errors.New("there are only flags; see -help")
	}
	if err := o.check(); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	defer stop()
	planted, err := chooseFaults(o.plant)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "gregor-sim")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	p := player{options: o}
	var flags []string
	if o.reach {
		p.counters = dir
		if flags, err = coverFlags(ctx); err != nil {
			return err
		}
	}
	if p.program, err = build(ctx, dir, len(planted) > 0, o.upgradeFrom, flags); err != nil {
		return err
	}
	switch {
	case o.trace && len(planted) > 1:
		return errors.New("-trace takes one planted fault")
	case o.trace:
		return p.show(ctx)
	case len(planted) > 0:
		return p.benchmark(ctx, planted)
	case o.reach:
		return errors.Join(p.explore(ctx), printReach(context.WithoutCancel(ctx), p.counters))
	}
	return p.explore(ctx)
}

// show prints the trace of one seed.
func (p player) show(ctx context.Context) error {
	result := p.playAndCompare(ctx, p.seed)
	if _, err := os.Stdout.Write(result.trace); err != nil {
		return err
	}
	if result.finding != "" {
		return errors.New(result.finding)
	}
	return nil
}

// explore plays seeds and prints each finding.
func (p player) explore(ctx context.Context) error {
	var unsaved error
	mode := ""
	if p.upgradeFrom != "" {
		mode = " -upgrade-from " + p.upgradeFrom
	} else if p.follow {
		mode = " -follow"
	} else if p.focus != "" {
		mode = " -focus " + p.focus
	}
	if p.bucket {
		mode += " -bucket"
	}
	if p.zones {
		mode += " -zones"
	}
	if p.twice {
		mode += " -twice"
	}
	findings := 0
	sum := p.search(ctx, func(r result) bool {
		fmt.Fprintf(os.Stdout, "seed %d: %s\n\tgo run ./sim -trace -seed %d -length %v%s\n", r.seed, r.finding, r.seed, p.length, mode)
		unsaved, findings = p.save(r), findings+1
		return unsaved != nil || findings == mostFindings
	})
	for _, what := range slices.Sorted(maps.Keys(sum.counts)) {
		fmt.Fprintf(os.Stdout, "%6d %s\n", sum.counts[what], what)
	}
	sum.checks.Print(os.Stdout)
	fmt.Fprintf(os.Stdout, "%d seeds from %d: %v\n", sum.seeds, p.seed, sum)
	if sum.findings > 0 {
		return errors.Join(errors.New("a guarantee was broken"), unsaved)
	}
	return nil // an interrupted search without a finding is no failure
}

// save writes the trace of a finding to the directory of -keep.
func (p player) save(r result) error {
	if p.keep == "" {
		return nil
	}
	return os.WriteFile(filepath.Join(p.keep, fmt.Sprint(r.seed, p.plant, ".log")), r.trace, 0o600)
}
