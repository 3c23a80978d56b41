package suite

import (
	"fmt"
	"os"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/stats"
)

func (b *Bench) Contenders(of func(*brokers.Subject) Contender) []Contender {
	var cs []Contender
	for _, s := range b.Subjects() {
		cs = append(cs, of(s))
	}
	return cs
}

// WarmUp repeats a step of load until Kafka's compiler threads are quiet, or for about limit. It
// does nothing for other subjects.
func (b *Bench) WarmUp(s *brokers.Subject, limit time.Duration, step func() error) error {
	if s == nil || s.Name != "kafka" || limit <= 0 {
		return nil
	}
	defer brokers.Hurry(s.CompilerThreads())()
	for began := time.Now(); ; {
		m, err := s.Timed(0, func() error {
			for start := time.Now(); time.Since(start) < min(brokers.QuietWindow, limit); {
				if err := step(); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("warm-up: %w", err)
		}
		share, took := m.CompilerShare(), time.Since(began)
		if share < brokers.QuietShare || took+m.Wall/2 > limit {
			result := fmt.Sprintf("%.0f s (%.0f%%)", took.Seconds(), 100*share)
			b.Logf("  kafka warmed up for %s", result)
			b.Report.Warmups = append(b.Report.Warmups, result)
			return nil
		}
	}
}

// Alone stops the brokers other than s until it is undone.
func (b *Bench) Alone(s *brokers.Subject) (undo func()) {
	if !b.Exclusive {
		return func() {}
	}
	for _, other := range b.Subjects() {
		if other != s {
			other.Pause()
		}
	}
	return func() {
		for _, other := range b.Subjects() {
			if other != s {
				other.Resume()
			}
		}
	}
}

// Favour has the subject and this process go before strangers until it is
// undone.
func (b *Bench) Favour(s *brokers.Subject) (undo func()) {
	if !b.Exclusive {
		return func() {}
	}
	for _, pid := range []int{s.PID, os.Getpid()} {
		b.Favoured = machine.Favour(machine.ThreadsOf(pid), true)
	}
	// A real-time compiler thread would keep the JVM's other threads waiting for its whole time slice.
	machine.Favour(s.CompilerThreads(), false)
	return func() {
		machine.Favour(machine.ThreadsOf(s.PID), false)
		machine.Favour(machine.ThreadsOf(os.Getpid()), false)
	}
}

// Contender is a line of a table that is measured again and again, in turn with
// the others.
type Contender struct {
	Line string
	S    *brokers.Subject
	// Run does the work once, on fresh ground, and says how many bytes it was.
	// Only what happens in between begin and end counts.
	Run func(timed func(bytes int64, f func() error) error) error
}

// Untimed does a contender's work without measuring it.
func Untimed(_ int64, f func() error) error { return f() }

// Interleave measures A B C A B C ...: what the machine does meanwhile hits all
// alike. With calls, each then runs once more for its system calls.
func (b *Bench) Interleave(cs []Contender, reps int, calls bool) ([]*stats.Series, error) {
	out := make([]*stats.Series, len(cs))
	for i, c := range cs {
		out[i] = &stats.Series{Line: c.Line, CallsPerMB: -1}
	}
	for range reps {
		for i, c := range cs {
			err := c.Run(func(bytes int64, f func() error) error {
				s, err := c.S.Timed(bytes, f)
				out[i].Samples = append(out[i].Samples, s)
				return err
			})
			if err != nil {
				return nil, fmt.Errorf("%s: %w", c.Line, err)
			}
			last := out[i].Samples[len(out[i].Samples)-1]
			b.Logf("  %-28s %.3f CPU-s/GB, %4.0f MB/s, stolen %.1f%%", c.Line, last.CPUPerGB(), last.MegabytesPerSecond(), 100*last.Stolen)
		}
	}
	if !calls {
		return out, nil
	}
	for i, c := range cs {
		err := c.Run(func(bytes int64, f func() error) error {
			n, err := machine.CountSyscalls(c.S.PID, f)
			if n >= 0 {
				out[i].CallsPerMB = float64(n) / (float64(bytes) / 1e6)
			}
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("%s: %w", c.Line, err)
		}
	}
	return out, nil
}

// Trial is a line of a table whose repetitions measure themselves.
type Trial struct {
	Line string
	Run  func() (stats.Sample, error)
}

// TakeTurns is interleave for trials.
func (b *Bench) TakeTurns(trials []Trial, reps int) ([]*stats.Series, error) {
	out := make([]*stats.Series, len(trials))
	for i, t := range trials {
		out[i] = &stats.Series{Line: t.Line}
	}
	for range reps {
		for i, t := range trials {
			time.Sleep(b.Waits.Settle)
			m, err := t.Run()
			if err != nil {
				return nil, err
			}
			out[i].Samples = append(out[i].Samples, m)
			b.Logf("  %-8s %s", t.Line, m)
		}
	}
	return out, nil
}

// MeasureTraffic warms Kafka up, and then lets the brokers take turns at one rate.
func (b *Bench) MeasureTraffic(all []*clients.Traffic, rate int, warmup time.Duration, more ...Trial) ([]*stats.Series, error) {
	var trials []Trial
	for _, t := range all {
		if err := b.WarmUp(t.S, warmup, t.Step(rate)); err != nil {
			return nil, err
		}
		trials = append(trials, Trial{t.S.Name, func() (stats.Sample, error) {
			requests := int64(float64(rate) * b.LatencyTime.Seconds())
			if err := b.WarmMemory(requests * t.Streams[0].L.WireBytes * int64(len(t.S.PIDs()))); err != nil {
				return stats.Sample{}, err
			}
			return t.Measure(rate, b.LatencyTime)
		}})
	}
	return b.TakeTurns(append(trials, more...), b.FewReps())
}
