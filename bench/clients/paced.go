package clients

import (
	"errors"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/machine"
)

// NewSteadyProducer writes to the topic "steady".
func NewSteadyProducer(s *brokers.Subject) (*Producer, error) {
	l, err := NewLoad("steady", oneSmallRecord)
	if err != nil {
		return nil, err
	}
	return NewProducer(s, l)
}

// Paced sends requests at a rate and returns how long each took from when it
// was due until its answer was there.
func (p *Producer) Paced(rate int, d time.Duration) ([]time.Duration, error) {
	return OpenLoop(rate, d, 1, func(i int) error {
		f := &p.L.Frames[i%len(p.L.Frames)]
		p.Stamp(f)
		return p.C.Write(f.Bytes)
	}, func(int) error {
		if p.Floor {
			_, err := p.C.ReadN(64)
			return err
		}
		return p.Answer()
	})
}

// OpenLoop sends a request whenever one is due, whatever the answers do, in turn
// over some connections, and returns how long each took from when it was due
// until its answer was there. send is called by one goroutine, receive by one
// for each connection, in the order of its requests.
func OpenLoop(rate int, d time.Duration, connections int, send, receive func(i int) error) ([]time.Duration, error) {
	if connections > 1 {
		defer machine.ManyThreads(connections + 1)()
	}
	n := int(d.Seconds() * float64(rate))
	gap := time.Second / time.Duration(rate)
	took := make([]time.Duration, n)
	start := time.Now().Add(10 * time.Millisecond)
	due := func(i int) time.Time { return start.Add(time.Duration(i) * gap) }
	errs := make(chan error, connections+1)
	go func() {
		// A thread of its own that sleeps exactly.
		runtime.LockOSThread()
		_ = unix.Prctl(unix.PR_SET_TIMERSLACK, 1, 0, 0, 0)
		errs <- machine.ForEach(0, n, 1, func(i int) error {
			machine.SleepUntil(due(i))
			return send(i)
		})
	}()
	for c := range connections {
		go func() {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			errs <- machine.ForEach(c, n, connections, func(i int) error {
				err := receive(i)
				took[i] = time.Since(due(i))
				return err
			})
		}()
	}
	var err error
	for range connections + 1 {
		err = errors.Join(err, <-errs)
	}
	return took, err
}
