package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// search plays sequences from consecutive seeds.
type search struct {
	pair            *pair
	firstSeed       uint64
	wanted, workers int
	profiles        []string
	shrinkFor       time.Duration

	mu                  sync.Mutex
	sequences, requests int
	covered             map[apiVersion]bool
	// hits counts the differences by their accepted causes, or else by their kinds.
	hits map[string]int
	// claimed has the kinds that are being shrunk, or have been reported.
	claimed map[string]bool
}

func (s *search) check() error {
	for _, name := range s.profiles {
		if _, ok := profiles[name]; !ok {
			return fmt.Errorf("the profile %q is not one of %v", name, slices.Sorted(maps.Keys(profiles)))
		}
	}
	if s.workers < 1 || s.wanted < 1 {
		return errors.New("-workers and -requests must be at least 1")
	}
	return nil
}

func (s *search) run(ctx context.Context) error {
	fmt.Println("twin -seed", s.firstSeed)
	s.covered, s.hits, s.claimed = map[apiVersion]bool{}, map[string]int{}, map[string]bool{}
	var running sync.WaitGroup
	for i := range s.workers {
		running.Go(func() {
			for ctx.Err() == nil && s.pair.alive() == nil {
				seed, ok := s.nextSeed()
				if !ok {
					return
				}
				s.try(generate(s.profiles[seed%uint64(len(s.profiles))], seed), userName(i))
			}
		})
	}
	running.Wait()
	s.printSummary()
	var err error
	if len(s.claimed) > 0 {
		err = fmt.Errorf("%d kinds of differences are not in accepted.txt", len(s.claimed))
	}
	return errors.Join(err, s.pair.alive(), ctx.Err())
}

func (s *search) nextSeed() (seed uint64, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.requests >= s.wanted {
		return 0, false
	}
	seed = s.firstSeed + uint64(s.sequences)
	if s.sequences++; s.sequences%100 == 0 {
		fmt.Printf("%s %d requests\n", time.Now().Format(time.TimeOnly), s.requests)
	}
	return seed, true
}

func (s *search) try(seq sequence, user string) {
	for _, f := range s.add(s.pair.play(seq, user, false)) {
		if report := s.pair.shrink(sequence{seq.style, seq.steps[:f.steps]}, user, f.kind, s.shrinkFor); report != "" {
			fmt.Println(report)
			continue
		}
		s.mu.Lock()
		delete(s.claimed, f.kind)
		s.mu.Unlock()
	}
}

// add counts a result, and returns the findings that the caller has to shrink.
func (s *search) add(r *result) (fresh []finding) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests += r.requests
	maps.Copy(s.covered, r.covered)
	for kind, f := range r.found {
		cause := ruleFor(kind).cause
		if s.hits[cmp.Or(cause, kind)]++; cause == "" && !s.claimed[kind] {
			fresh, s.claimed[kind] = append(fresh, f), true
		}
	}
	return fresh
}

func (s *search) printSummary() {
	for _, what := range slices.Sorted(maps.Keys(s.hits)) {
		verdict := "not repeated"
		if s.claimed[what] {
			verdict = "NEW"
		} else if slices.ContainsFunc(rules, func(r rule) bool { return r.cause == what }) {
			verdict = "accepted"
		}
		fmt.Printf("%6d %-12s %s\n", s.hits[what], verdict, what)
	}
	apis := map[int16]bool{}
	for v := range s.covered {
		apis[v.key] = true
	}
	fmt.Printf("compared %d requests in %d sequences, with %d versions of %d APIs\n", s.requests, s.sequences, len(s.covered), len(apis))
}
