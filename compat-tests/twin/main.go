// Command twin sends the same random sequences of requests to one gregor and one Apache Kafka, and compares the responses.
// It shrinks each difference that accepted.txt does not list, prints the requests that lead to the difference, and fails.
// With the profile txn, it first compares the responses of EndTxn in each state of a transaction.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"
)

func main() {
	var s search
	flag.Uint64Var(&s.firstSeed, "seed", 1, "the seed of the first sequence; 0 draws a new seed")
	flag.IntVar(&s.wanted, "requests", 20_000, "start no sequence after so many requests")
	flag.IntVar(&s.workers, "workers", 8, "the sequences that run at once")
	flag.DurationVar(&s.shrinkFor, "shrink", 30*time.Second, "the time for shrinking one difference")
	names := flag.String("profiles", strings.Join(slices.Sorted(maps.Keys(profiles)), ","), "the kinds of sequences")
	replay := flag.String("replay", "", "run only this sequence, as a report has printed it, and print all its requests")
	flag.Parse()
	if s.profiles = strings.Split(*names, ","); s.firstSeed == 0 {
		s.firstSeed = rand.Uint64N(1e12)
	}
	if err := run(&s, *replay); err != nil {
		fmt.Println("FAIL:", err)
		os.Exit(1)
	}
}

func run(s *search, replay string) (err error) {
	if err := s.check(); err != nil {
		return err
	}
	var replayed sequence
	if replay != "" {
		if replayed, err = parseSequence(replay); err != nil {
			return err
		}
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	dir, err := os.MkdirTemp("", "gregor-twin-")
	if err != nil {
		return err
	}
	s.pair = new(pair)
	defer func() {
		s.pair.kill()
		err = errors.Join(err, os.RemoveAll(dir))
	}()
	if err := s.pair.start(dir, s.workers); err != nil {
		return err
	}
	if replay != "" {
		return s.pair.replay(replayed)
	}
	if slices.Contains(s.profiles, "txn") {
		err = s.pair.compareEnds(ctx)
	}
	return errors.Join(err, s.run(ctx))
}

func (p *pair) replay(s sequence) (err error) {
	r := p.play(s, userName(0), true)
	fmt.Println(strings.Join(r.lines, "\n"))
	for kind, f := range r.found {
		if cause := ruleFor(kind).cause; cause != "" {
			fmt.Printf("accepted as %s: %s\n", cause, f.detail)
		} else {
			err = errors.Join(err, fmt.Errorf("%s\n  %s", kind, f.detail))
		}
	}
	return err
}
