package lifecycle

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// StartAndFootprint measures from exec in an empty directory to the first
// acknowledged record, then the memory at rest.
func StartAndFootprint(b *suite.Bench) error {
	b.Logf("scenario 12: start and footprint")
	first := map[string][]float64{}
	rss, anon, idleCPU := map[string]float64{}, map[string]float64{}, map[string]float64{}
	order := []string{"gregor", "floor"}
	if b.Kafka != nil {
		order = []string{"gregor", "kafka", "floor"}
	}
	var resting []*brokers.Subject // those of the last repetition
	for rep := range b.Reps {
		for _, name := range order {
			if name == "kafka" && rep < b.Reps-b.FewReps() {
				continue // each start takes many seconds
			}
			s, err := b.Tools.Prepare(name, b.Dir)
			if err != nil {
				return err
			}
			defer s.Stop()
			took, err := firstRecord(s)
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			if rep == b.Reps-1 {
				resting = append(resting, s)
			} else {
				s.Stop()
			}
			first[name] = append(first[name], took.Seconds()*1e3)
			b.Logf("  %-8s first acknowledged record after %.1f ms", name, took.Seconds()*1e3)
		}
	}
	time.Sleep(b.Idle)
	before := map[string]time.Duration{}
	for _, s := range resting {
		before[s.Name], _ = machine.ProcessCPU(s.PID)
	}
	time.Sleep(b.Idle)
	for _, s := range resting {
		cpu, err := machine.ProcessCPU(s.PID)
		r, a, err2 := machine.Memory(s.PID)
		if err = errors.Join(err, err2); err != nil {
			return fmt.Errorf("%s: %w", s.Name, err)
		}
		rss[s.Name], anon[s.Name] = float64(r)/1e6, float64(a)/1e6
		idleCPU[s.Name] = float64(cpu-before[s.Name]) / 1e6 / b.Idle.Seconds()
	}
	sizes := map[string]float64{
		"gregor": float64(brokers.DiskSize(b.Tools.Gregor)) / 1e6,
		"floor":  float64(brokers.DiskSize(b.Tools.Floor)) / 1e6,
	}
	if b.Kafka != nil {
		jars, err := harness.KafkaJars()
		if err != nil {
			return err
		}
		sizes["kafka"] = float64(brokers.DiskSize(jars)) / 1e6
	}
	after := map[string]float64{}
	for _, s := range b.Subjects() {
		if r, _, err := machine.Memory(s.PID); err == nil {
			after[s.Name] = float64(r) / 1e6
		}
	}
	b.Report.Footprint(order, first, rss, anon, idleCPU, after, sizes, b.Idle)
	if b.Kafka != nil {
		b.Report.Compare("a start", "%.0f ms", stats.SpreadOf(first["gregor"]).Median, stats.SpreadOf(first["kafka"]).Median)
		b.Report.Compare("an idle broker", "%.0f MB of memory", rss["gregor"], rss["kafka"])
	}
	b.Report.LimitAim("start to first acknowledged record, ms", stats.SpreadOf(first["gregor"]).Median, 150)
	// The rest of the resident memory is clean pages of the binary. How many the kernel maps depends on how the file was cached.
	b.Report.LimitAim("private memory when idle, MB", anon["gregor"], 12)
	b.Report.LimitAim("stripped binary, MB", sizes["gregor"], 75) // `make size` enforces this limit
	return nil
}

// firstRecord starts the subject and returns how long it took until a record
// was acknowledged.
func firstRecord(s *brokers.Subject) (time.Duration, error) {
	l, err := clients.NewLoad("first", clients.Shape{Records: 1, ValueBytes: 100, Batches: 1, Partitions: 1})
	if err != nil {
		return 0, err
	}
	start := time.Now()
	if err := s.Launch(); err != nil {
		return 0, err
	}
	c, err := s.Connect()
	if err != nil {
		return 0, err
	}
	_ = c.Close()
	if s.Broker == nil {
		c, err := clients.DialRaw(s.Addr)
		if err != nil {
			return 0, err
		}
		defer c.Close()
		if err := c.Write([]byte("echo 64 64\n" + strings.Repeat(".", 64))); err != nil {
			return 0, err
		}
		_, err = c.ReadN(64)
		return time.Since(start), err
	}
	deadline := start.Add(90 * time.Second)
	for {
		err := s.CreateTopic(l.Topic, 1)
		if err == nil {
			break
		}
		if time.Now().After(deadline) {
			return 0, err
		}
		time.Sleep(time.Millisecond)
	}
	p, err := clients.NewProducer(s, l)
	if err != nil {
		return 0, err
	}
	defer p.C.Close()
	err = p.Run(1)
	return time.Since(start), err
}
