// Package flakystore makes a bucket behave like S3 on an ordinary day: each request takes 50 ms, and 2 % of the requests fail. It
// is the default of all tests of the bucket, so that code that works only with a perfect store fails its tests.
package flakystore

import (
	"hash/fnv"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

const (
	// Latency is the time of one request.
	Latency = 50 * time.Millisecond
	// failsOneIn makes 2 % of the requests fail.
	failsOneIn = 50
)

// Draw returns the fault of one request. Half of the requests that fail are carried out, and lose their response.
func Draw(intN func(int) int) remote.Fault {
	switch intN(2 * failsOneIn) {
	case 0:
		return remote.Unavailable
	case 1:
		return remote.ResponseLost
	}
	return remote.NoFault
}

// New returns store with the latency and the failures, for remote.Publish. A test on the real clock sets the latency to 0.
func New(t testing.TB, store remote.Store) *remote.Faulty {
	// With the name in the seed, short tests do not all fail at the same request.
	name := fnv.New64()
	name.Write([]byte(t.Name()))
	var mu sync.Mutex
	random := rand.New(rand.NewPCG(testutil.Seed(t), name.Sum64()))
	flaky := remote.NewFaulty(store)
	flaky.SetLatency(Latency)
	flaky.SetRule(func(remote.Call) remote.Fault {
		mu.Lock()
		defer mu.Unlock()
		return Draw(random.IntN)
	})
	return flaky
}

// Store is for a test that does not go through remote.Open. Its Faulty lies above the retries, so it counts the calls of the code
// under test, and a fault that the test sets is a fault that has outlasted the retries.
type Store struct {
	*remote.Faulty
	flaky *remote.Faulty
}

// Retried returns store with the latency, the failures and the retries.
func Retried(t testing.TB, store remote.Store) *Store {
	flaky := New(t, store)
	return &Store{Faulty: remote.NewFaulty(remote.WithRetries(flaky)), flaky: flaky}
}

// SetLatency is for a test that measures time: from now on each call takes exactly latency, and none fails at random.
func (s *Store) SetLatency(latency time.Duration) {
	s.flaky.SetRule(nil)
	s.flaky.SetLatency(0)
	s.Faulty.SetLatency(latency)
}
