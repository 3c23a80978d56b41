package delays

import (
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
)

var waitingShape = clients.Shape{Records: 10, ValueBytes: 100, Batches: 10, Partitions: 100, Requests: 10}

// WaitingRecords compares a broker whose records all wait with a broker without records, and with one whose records have no delay.
func WaitingRecords(b *suite.Bench) error {
	b.Logf("scenario 42.2: %d waiting records", b.Delayed.Waiting)
	t := b.Tools.OnBothCPUs()
	t.ServesHTTP = true
	const emptyLine = "gregor without records"
	sh := waitingShape
	sh.Partitions = max(b.Delayed.Partitions/10, flowConsumers)
	var brokers []*brokers.Subject
	var trials []suite.Trial
	for _, v := range []struct {
		line    string
		records int
		from    kgo.Offset
		configs []string
	}{
		{emptyLine, 0, kgo.NewOffset().At(0), nil},
		{"gregor", b.Delayed.Waiting, kgo.NewOffset().AtEnd(), nil},
		{delayedLine, b.Delayed.Waiting, kgo.NewOffset().At(0), []string{delayOf(time.Hour)}},
	} {
		s, err := t.StartGregor(b.Dir)
		if err != nil {
			return err
		}
		defer s.Stop()
		p, err := b.NewTopicProducer(s, sh, v.configs...)
		if err != nil {
			return err
		}
		defer p.C.Close()
		if err := p.Run(v.records / (sh.Records * sh.Batches)); err != nil {
			return err
		}
		consumers, err := startConsumers(s, p.L, v.from)
		for _, c := range consumers {
			defer c.Close()
		}
		if err != nil {
			return err
		}
		brokers, trials = append(brokers, s), append(trials, suite.Trial{Line: v.line, Run: func() (stats.Sample, error) { return s.Wakeups(b.Idle / 2) }})
	}
	time.Sleep(b.Idle)
	all, err := b.TakeTurns(trials, b.FewReps())
	if err != nil {
		return err
	}
	rows, heaps := [][]string{{"", "wake-ups per second", "live heap, MB", "private memory, MB"}}, map[string]float64{}
	for i, s := range brokers {
		_, private, err := machine.Memory(s.PID)
		if err != nil {
			return err
		}
		heap, err := liveHeap(s)
		if err != nil {
			return err
		}
		line := all[i].Line
		heaps[line] = float64(heap) / 1e6
		rows = append(rows, []string{line, wakeupRate(all[i]).Format("%.0f"), fmt.Sprintf("%.2f", heaps[line]), fmt.Sprintf("%.1f", float64(private)/1e6)})
	}
	b.Report.Section(fmt.Sprintf("42.2 %d records that wait for an hour", b.Delayed.Waiting), rows...)
	b.Report.Note("Each line is a broker of its own, whose %d partitions hold batches of %d records of %d B. %d franz-go consumers wait: at the "+
		"first record with a delay, and at the end without. Wake-ups are counted as in 28. The live heap is what a garbage collection leaves.",
		sh.Partitions, sh.Records, sh.ValueBytes, flowConsumers)
	b.Report.Aim("live heap for waiting records beyond that for other records, MB", heaps[delayedLine]-heaps["gregor"], 1)
	b.Report.RatioAim("wake-ups with waiting records against those without records", all, delayedLine, emptyLine, wakeupRate, 1.1)
	return nil
}

func wakeupRate(s *stats.Series) stats.Spread { return s.Spread(stats.Sample.PerSecond) }

// liveHeap returns the bytes of gregor's heap after two garbage collections, because pools keep their contents through the first.
func liveHeap(s *brokers.Subject) (bytes int64, err error) {
	var profile []byte
	for range 2 {
		if profile, err = brokers.Get("http://" + s.HTTP + "/debug/pprof/heap?gc=1&debug=1"); err != nil {
			return 0, err
		}
	}
	_, rest, _ := strings.Cut(string(profile), "\n# HeapAlloc = ")
	if _, err := fmt.Sscan(rest, &bytes); err != nil {
		return 0, fmt.Errorf("HeapAlloc in the heap profile: %w", err)
	}
	return bytes, nil
}
