package main

import (
	"fmt"
	"os"
	"strings"
	"time"
)

// idleWakeups counts how often the threads of a new broker without clients wake. Unlike CPU time, that hardly depends on the machine.
func (b *bench) idleWakeups() error {
	b.logf("scenario 28: wake-ups of an idle broker")
	var all []*subject
	for _, name := range names(b.brokers()) {
		s, err := b.tools.onBothCPUs().prepare(name, b.dir)
		if err != nil {
			return err
		}
		defer s.stop()
		if err := s.start(); err != nil {
			return err
		}
		all = append(all, s)
	}
	time.Sleep(b.idle / 2)
	rows := [][]string{{"", "wake-ups per second", "CPU, ms per second"}}
	for _, s := range all {
		m, err := s.wakeups(b.idle / 2)
		if err != nil {
			return err
		}
		rows = append(rows, []string{s.name, fmt.Sprintf("%.0f", m.perSecond()), fmt.Sprintf("%.1f", 1e3*m.cpu.Seconds()/m.wall.Seconds())})
		if s.name == "gregor" {
			b.report.aim("wake-ups per second of an idle broker", m.perSecond(), 130)
		}
	}
	b.report.section("28. An idle single broker on two CPUs", rows...)
	b.report.note("Wake-ups are the voluntary context switches of all threads during %s.", b.idle/2)
	return nil
}

// wakeups returns a sample whose amount is how often the subject's threads have woken during some time.
func (s *subject) wakeups(during time.Duration) (sample, error) {
	before := voluntarySwitches(s.pid)
	m, err := s.timed(0, sleeping(during))
	for thread, n := range voluntarySwitches(s.pid) {
		m.amount += n - before[thread]
	}
	return m, err
}

// voluntarySwitches is how often each thread of a process has gone to sleep. A thread that ends meanwhile is left out.
func voluntarySwitches(pid int) map[string]int64 {
	counts := map[string]int64{}
	for _, thread := range threadsOf(pid) {
		status, _ := os.ReadFile(thread + "/status")
		_, rest, _ := strings.Cut(string(status), "\nvoluntary_ctxt_switches:")
		var n int64
		if _, err := fmt.Sscan(rest, &n); err == nil {
			counts[thread] = n
		}
	}
	return counts
}
