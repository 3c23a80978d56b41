// Package world is the environment of simulated nodes: time, hosts and processes, the network, disks and the metadata store.
//
// It needs the runtime of package overlay. In that runtime one goroutine runs at a time, until it blocks, and the seed decides
// what math/rand returns. So nothing in this package takes a lock or keeps a random number generator of its own.
package world

import (
	"context"
	crand "crypto/rand"
	"encoding/binary"
	"math/rand/v2"
	"runtime"
	"sync"
	"time"
)

// collectEvery is the simulated time between two garbage collections. A collector that began by itself would interrupt
// goroutines at moments that the seed does not decide.
const collectEvery = 30 * time.Second

var collectNow chan struct{}

// CollectSoon is for work that leaves so much garbage that the process could reach its memory limit before the next collection.
func CollectSoon() {
	select {
	case collectNow <- struct{}{}:
	default:
	}
}

// Run calls play in simulated time. Play has to end the program.
func Run(seed uint64, play func()) {
	if runtime.GOMAXPROCS(0) != 1 {
		panic("world: a simulation needs GOMAXPROCS=1")
	}
	var key [32]byte
	binary.BigEndian.PutUint64(key[:], seed)
	crand.Reader = rand.NewChaCha8(key)
	run(seed, func() {
		collectNow = make(chan struct{}, 1)
		go play()
		for {
			select {
			case <-time.After(collectEvery):
			case <-collectNow:
			}
			collect()
		}
	})
}

// Sleep lets simulated time pass.
func Sleep(d time.Duration) { time.Sleep(d) } //nolint:forbidigo // the time is simulated

// UpTo is a duration below most. Short ones are more likely, as among latencies.
func UpTo(most time.Duration) time.Duration {
	f := rand.Float64()
	return time.Duration(f * f * float64(most))
}

// Signal wakes goroutines that wait for a condition. The zero value is ready.
type Signal struct{ cond sync.Cond }

type noLock struct{}

func (noLock) Lock()   {}
func (noLock) Unlock() {}

// Notify has all waiting goroutines check their conditions.
func (s *Signal) Notify() { s.cond.Broadcast() }

// Await returns when the condition holds.
func (s *Signal) Await(condition func() bool) {
	s.cond.L = noLock{}
	for !condition() {
		s.cond.Wait()
	}
}

func (s *Signal) awaitWithin(ctx context.Context, condition func() bool) error {
	if !condition() {
		defer context.AfterFunc(ctx, s.Notify)()
		s.Await(func() bool { return ctx.Err() != nil || condition() })
	}
	return ctx.Err()
}
