//go:build unix

package background

import (
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
)

// Without a poll, the reader would wait until Go's monitor thread polls, and that is thousands of turns later.
func TestWaitingDataIsReadWithinAFewTurns(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	poll, err := newPoll()
	if err != nil {
		t.Fatal(err)
	}
	from, to, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	var received atomic.Int64
	var reader sync.WaitGroup
	defer reader.Wait()
	defer to.Close()
	reader.Go(func() {
		defer from.Close()
		for b := make([]byte, 1); ; received.Add(1) {
			if _, err := from.Read(b); err != nil {
				return
			}
		}
	})
	// The median does not depend on the rounds in which the operating system or the garbage collector interferes.
	const rounds, fewTurns = 100, 3
	s, prompt := &scheduler{poll: poll}, 0
	for sent := range int64(rounds) {
		if _, err := to.Write([]byte{1}); err != nil {
			t.Fatal(err)
		}
		turns := 0
		for ; received.Load() == sent; turns++ {
			s.next(1)
		}
		if turns <= fewTurns {
			prompt++
		}
	}
	if prompt < rounds/2 {
		t.Errorf("only %d of %d bytes were read within %d turns", prompt, rounds, fewTurns)
	}
}
