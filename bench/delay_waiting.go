package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var waitingShape = shape{records: 10, valueBytes: 100, batches: 10, partitions: 100, requests: 10}

// waitingRecords compares a broker whose records all wait with a broker without records, and with one whose records have no delay.
func (b *bench) waitingRecords() error {
	b.logf("scenario 42.2: %d waiting records", b.delayed.waiting)
	t := b.tools.onBothCPUs()
	t.servesHTTP = true
	const emptyLine = "gregor without records"
	sh := waitingShape
	sh.partitions = max(b.delayed.partitions/10, flowConsumers)
	var brokers []*subject
	var trials []trial
	for _, v := range []struct {
		line    string
		records int
		from    kgo.Offset
		configs []string
	}{
		{emptyLine, 0, kgo.NewOffset().At(0), nil},
		{"gregor", b.delayed.waiting, kgo.NewOffset().AtEnd(), nil},
		{delayedLine, b.delayed.waiting, kgo.NewOffset().At(0), []string{delayOf(time.Hour)}},
	} {
		s, err := t.startGregor(b.dir)
		if err != nil {
			return err
		}
		defer s.stop()
		p, err := b.newTopicProducer(s, sh, v.configs...)
		if err != nil {
			return err
		}
		defer p.c.close()
		if err := p.run(v.records / (sh.records * sh.batches)); err != nil {
			return err
		}
		consumers, err := startConsumers(s, p.l, v.from)
		for _, c := range consumers {
			defer c.Close()
		}
		if err != nil {
			return err
		}
		brokers, trials = append(brokers, s), append(trials, trial{v.line, func() (sample, error) { return s.wakeups(b.idle / 2) }})
	}
	time.Sleep(b.idle)
	all, err := b.takeTurns(trials, b.fewReps())
	if err != nil {
		return err
	}
	rows, heaps := [][]string{{"", "wake-ups per second", "live heap, MB", "private memory, MB"}}, map[string]float64{}
	for i, s := range brokers {
		_, private, err := memory(s.pid)
		if err != nil {
			return err
		}
		heap, err := s.liveHeap()
		if err != nil {
			return err
		}
		line := all[i].line
		heaps[line] = float64(heap) / 1e6
		rows = append(rows, []string{line, wakeupRate(all[i]).format("%.0f"), fmt.Sprintf("%.2f", heaps[line]), fmt.Sprintf("%.1f", float64(private)/1e6)})
	}
	b.report.section(fmt.Sprintf("42.2 %d records that wait for an hour", b.delayed.waiting), rows...)
	b.report.note("Each line is a broker of its own, whose %d partitions hold batches of %d records of %d B. %d franz-go consumers wait: at the "+
		"first record with a delay, and at the end without. Wake-ups are counted as in 28. The live heap is what a garbage collection leaves.",
		sh.partitions, sh.records, sh.valueBytes, flowConsumers)
	b.report.aim("live heap for waiting records beyond that for other records, MB", heaps[delayedLine]-heaps["gregor"], 1)
	b.report.ratioAim("wake-ups with waiting records against those without records", all, delayedLine, emptyLine, wakeupRate, 1.1)
	return nil
}

func wakeupRate(s *series) spread { return s.spread(sample.perSecond) }

// liveHeap returns the bytes of gregor's heap after two garbage collections, because pools keep their contents through the first.
func (s *subject) liveHeap() (bytes int64, err error) {
	var profile []byte
	for range 2 {
		if profile, err = get("http://" + s.http + "/debug/pprof/heap?gc=1&debug=1"); err != nil {
			return 0, err
		}
	}
	_, rest, _ := strings.Cut(string(profile), "\n# HeapAlloc = ")
	if _, err := fmt.Sscan(rest, &bytes); err != nil {
		return 0, fmt.Errorf("HeapAlloc in the heap profile: %w", err)
	}
	return bytes, nil
}
