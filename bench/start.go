package main

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// startAndFootprint measures from exec in an empty directory to the first
// acknowledged record, then the memory at rest.
func (b *bench) startAndFootprint() error {
	b.logf("scenario 12: start and footprint")
	first := map[string][]float64{}
	rss, anon, idleCPU := map[string]float64{}, map[string]float64{}, map[string]float64{}
	order := []string{"gregor", "floor"}
	if b.kafka != nil {
		order = []string{"gregor", "kafka", "floor"}
	}
	var resting []*subject // those of the last repetition
	for rep := range b.reps {
		for _, name := range order {
			if name == "kafka" && rep < b.reps-b.fewReps() {
				continue // each start takes many seconds
			}
			s, err := b.tools.prepare(name, b.dir)
			if err != nil {
				return err
			}
			defer s.stop()
			took, err := s.firstRecord()
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			if rep == b.reps-1 {
				resting = append(resting, s)
			} else {
				s.stop()
			}
			first[name] = append(first[name], took.Seconds()*1e3)
			b.logf("  %-8s first acknowledged record after %.1f ms", name, took.Seconds()*1e3)
		}
	}
	time.Sleep(b.idle)
	before := map[string]time.Duration{}
	for _, s := range resting {
		before[s.name], _ = processCPU(s.pid)
	}
	time.Sleep(b.idle)
	for _, s := range resting {
		cpu, err := processCPU(s.pid)
		r, a, err2 := memory(s.pid)
		if err = errors.Join(err, err2); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		rss[s.name], anon[s.name] = float64(r)/1e6, float64(a)/1e6
		idleCPU[s.name] = float64(cpu-before[s.name]) / 1e6 / b.idle.Seconds()
	}
	sizes := map[string]float64{
		"gregor": float64(diskSize(b.tools.gregor)) / 1e6,
		"floor":  float64(diskSize(b.tools.floor)) / 1e6,
	}
	if b.kafka != nil {
		jars, err := harness.KafkaJars()
		if err != nil {
			return err
		}
		sizes["kafka"] = float64(diskSize(jars)) / 1e6
	}
	after := map[string]float64{}
	for _, s := range b.subjects() {
		if r, _, err := memory(s.pid); err == nil {
			after[s.name] = float64(r) / 1e6
		}
	}
	b.report.footprint(order, first, rss, anon, idleCPU, after, sizes, b.idle)
	if b.kafka != nil {
		b.report.compare("a start", "%.0f ms", spreadOf(first["gregor"]).median, spreadOf(first["kafka"]).median)
		b.report.compare("an idle broker", "%.0f MB of memory", rss["gregor"], rss["kafka"])
	}
	b.report.limitAim("start to first acknowledged record, ms", spreadOf(first["gregor"]).median, 150)
	// The rest of the resident memory is clean pages of the binary. How many the kernel maps depends on how the file was cached.
	b.report.limitAim("private memory when idle, MB", anon["gregor"], 12)
	b.report.limitAim("stripped binary, MB", sizes["gregor"], 75) // `make size` enforces this limit
	return nil
}

// firstRecord starts the subject and returns how long it took until a record
// was acknowledged.
func (s *subject) firstRecord() (time.Duration, error) {
	l, err := newLoad("first", shape{records: 1, valueBytes: 100, batches: 1, partitions: 1})
	if err != nil {
		return 0, err
	}
	start := time.Now()
	if err := s.launch(); err != nil {
		return 0, err
	}
	c, err := s.connect()
	if err != nil {
		return 0, err
	}
	_ = c.Close()
	if s.broker == nil {
		c, err := dialRaw(s.addr)
		if err != nil {
			return 0, err
		}
		defer c.close()
		if err := c.write([]byte("echo 64 64\n" + strings.Repeat(".", 64))); err != nil {
			return 0, err
		}
		_, err = c.readN(64)
		return time.Since(start), err
	}
	deadline := start.Add(90 * time.Second)
	for {
		err := s.createTopic(l.topic, 1)
		if err == nil {
			break
		}
		if time.Now().After(deadline) {
			return 0, err
		}
		time.Sleep(time.Millisecond)
	}
	p, err := newProducer(s, l)
	if err != nil {
		return 0, err
	}
	defer p.c.close()
	err = p.run(1)
	return time.Since(start), err
}
