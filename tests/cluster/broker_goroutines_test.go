package cluster

import (
	"fmt"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"
)

// goroutines counts goroutines by the function that they were started to run.
type goroutines map[string]int

var (
	busyGoroutine = regexp.MustCompile(`^goroutine \d+ \[(running|runnable|preempted|syscall)`)
	stackFunction = regexp.MustCompile(`(?m)^(\S+)\(.*\)$`)
)

// otherGoroutines counts all goroutines but the caller's. idle says that each of them waits for an event.
func otherGoroutines() (counts goroutines, idle bool) {
	var dump []byte
	for size := 1 << 16; len(dump) == cap(dump); size *= 2 {
		dump = make([]byte, size)
		dump = dump[:runtime.Stack(dump, true)]
	}
	counts, idle = goroutines{}, true
	for _, stack := range strings.Split(string(dump), "\n\n")[1:] {
		outermost := "an unknown function"
		for _, call := range stackFunction.FindAllStringSubmatch(stack, -1) {
			if !strings.HasPrefix(call[1], "sync.(*WaitGroup).Go") {
				outermost = call[1]
			}
		}
		counts[outermost]++
		waitsInSystemCall := outermost == "os/signal.loop" || outermost == "runtime/pprof.profileWriter"
		idle = idle && (waitsInSystemCall || !busyGoroutine.MatchString(stack))
	}
	return counts, idle
}

// idleGoroutines counts at a moment when no other goroutine has work. A broker serves clients before all of its
// background loops have run, and some of those start further goroutines, so an earlier count could be too low.
func idleGoroutines(t *testing.T) goroutines {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) { // the runtime has no event for this
		counts, idle := otherGoroutines()
		if idle {
			return counts
		}
		if time.Now().After(deadline) {
			t.Fatalf("the goroutines do not become idle: %v", counts)
		}
	}
}

// added describes the goroutines that exist now in addition to those counted.
func (before goroutines) added() (added []string) {
	now, _ := otherGoroutines()
	for function, n := range now {
		if n > before[function] {
			added = append(added, fmt.Sprintf("%d goroutines run %s, and %d did before", n, function, before[function]))
		}
	}
	return added
}

func startLate(stop <-chan struct{}) {
	for range 1000 {
		runtime.Gosched()
	}
	go awaitStop(stop)
	<-stop
}

func awaitStop(stop <-chan struct{}) { <-stop }

// The count includes a goroutine that starts late, and a single further goroutine is found and named.
func TestAddedGoroutinesAreNamed(t *testing.T) {
	stop := make(chan struct{})
	defer close(stop)
	go startLate(stop)
	before := idleGoroutines(t)
	go awaitStop(stop)
	idleGoroutines(t)
	if added := strings.Join(before.added(), "\n"); !regexp.MustCompile(`2 goroutines run \S+\.awaitStop, and 1 did before`).MatchString(added) {
		t.Errorf("added: %q", added)
	}
}
