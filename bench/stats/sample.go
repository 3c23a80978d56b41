package stats

import (
	"fmt"
	"slices"
	"time"
)

// Sample is one repetition of one subject.
type Sample struct {
	// CPU leaves out compiler, the CPU time of a JVM's compiler threads.
	CPU, Compiler, Wall time.Duration
	// P50 and P99 are the times of requests in milliseconds, or zero where they are not taken.
	P50, P99 float64
	// Client is the CPU time of this process, which is the client of it.
	Client time.Duration
	Amount int64 // that the result is related to: bytes or requests
	Calls  int64 // system calls, in a repetition of their own; -1 unknown
	Stolen float64
}

// CPUPerGB in seconds per 10^9 bytes.
func (s Sample) CPUPerGB() float64 { return s.CPU.Seconds() / (float64(s.Amount) / 1e9) }

// BothPerGB is CPUPerGB of subject and client together.
func (s Sample) bothPerGB() float64 { return (s.CPU + s.Client).Seconds() / (float64(s.Amount) / 1e9) }

func (s Sample) MegabytesPerSecond() float64 { return float64(s.Amount) / 1e6 / s.Wall.Seconds() }

// CPUEach in microseconds per request.
func (s Sample) CPUEach() float64 { return s.CPU.Seconds() * 1e6 / float64(s.Amount) }

func (s Sample) PerSecond() float64 { return float64(s.Amount) / s.Wall.Seconds() }

// CompilerEach is CPUEach of a JVM's compiler threads.
func (s Sample) CompilerEach() float64 { return s.Compiler.Seconds() * 1e6 / float64(s.Amount) }

// CompilerShare is the compiler threads' part of all the subject's CPU time.
func (s Sample) CompilerShare() float64 { return s.Compiler.Seconds() / (s.CPU + s.Compiler).Seconds() }

// SetLatency sets the quantiles from the times of all requests.
func (s *Sample) SetLatency(took []time.Duration) {
	slices.Sort(took)
	s.P50, s.P99 = Quantile(took, 0.5)/1e3, Quantile(took, 0.99)/1e3
}

func (s Sample) String() string {
	text := fmt.Sprintf("%7.0f per second, %7.2f us CPU each, compiler %.2f us", s.PerSecond(), s.CPUEach(), s.CompilerEach())
	if s.P99 > 0 {
		text += fmt.Sprintf(", p50 %.2f ms, p99 %.2f ms", s.P50, s.P99)
	}
	return text
}

// Spread is the median of some numbers with the least and the greatest.
type Spread struct{ Median, least, most float64 }

func SpreadOf(values []float64) Spread {
	if len(values) == 0 {
		return Spread{}
	}
	v := slices.Sorted(slices.Values(values))
	m := v[len(v)/2]
	if len(v)%2 == 0 {
		m = (v[len(v)/2-1] + v[len(v)/2]) / 2
	}
	return Spread{m, v[0], v[len(v)-1]}
}

func (s Spread) Format(f string) string {
	if s.least == s.most { // as after a single repetition
		return fmt.Sprintf(f, s.Median)
	}
	return fmt.Sprintf(f+" ("+f+"–"+f+")", s.Median, s.least, s.most)
}

// Series is all repetitions of one line of a table.
type Series struct {
	Line    string
	Samples []Sample
	// CallsPerMB is -1 where it is not known.
	CallsPerMB float64
}

func (s *Series) CPUPerGB() Spread { return s.Spread(Sample.CPUPerGB) }

func (s *Series) BothPerGB() Spread { return s.Spread(Sample.bothPerGB) }

func (s *Series) Rate() Spread { return s.Spread(Sample.MegabytesPerSecond) }

func (s *Series) CPUEach() Spread { return s.Spread(Sample.CPUEach) }

func (s *Series) P50() Spread { return s.Spread(func(m Sample) float64 { return m.P50 }) }

func (s *Series) P99() Spread { return s.Spread(func(m Sample) float64 { return m.P99 }) }

func (s *Series) Spread(of func(Sample) float64) Spread {
	var v []float64
	for _, x := range s.Samples {
		v = append(v, of(x))
	}
	return SpreadOf(v)
}

func (s *Series) MostStolen() float64 {
	most := 0.0
	for _, x := range s.Samples {
		most = max(most, x.Stolen)
	}
	return most
}

// Floods are the repetitions of something that is done as often as it can.
type Floods struct {
	Rate, CPU []float64 // per second; microseconds each
	Stolen    float64
}

func (f *Floods) Add(s Sample) {
	f.Rate, f.CPU = append(f.Rate, s.PerSecond()), append(f.CPU, s.CPUEach())
	f.Stolen = max(f.Stolen, s.Stolen)
}
