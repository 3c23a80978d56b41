package lifecycle

import (
	"fmt"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/suite"
)

// IdleWakeups counts how often the threads of a new broker without clients wake. Unlike CPU time, that hardly depends on the machine.
func IdleWakeups(b *suite.Bench) error {
	b.Logf("scenario 28: wake-ups of an idle broker")
	var all []*brokers.Subject
	for _, name := range suite.Names(b.Brokers()) {
		s, err := b.Tools.OnBothCPUs().Prepare(name, b.Dir)
		if err != nil {
			return err
		}
		defer s.Stop()
		if err := s.Start(); err != nil {
			return err
		}
		all = append(all, s)
	}
	time.Sleep(b.Idle / 2)
	rows := [][]string{{"", "wake-ups per second", "CPU, ms per second"}}
	for _, s := range all {
		m, err := s.Wakeups(b.Idle / 2)
		if err != nil {
			return err
		}
		rows = append(rows, []string{s.Name, fmt.Sprintf("%.0f", m.PerSecond()), fmt.Sprintf("%.1f", 1e3*m.CPU.Seconds()/m.Wall.Seconds())})
		if s.Name == "gregor" {
			b.Report.Aim("wake-ups per second of an idle broker", m.PerSecond(), 130)
		}
	}
	b.Report.Section("28. An idle single broker on two CPUs", rows...)
	b.Report.Note("Wake-ups are the voluntary context switches of all threads during %s.", b.Idle/2)
	return nil
}
