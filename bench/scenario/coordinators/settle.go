package coordinators

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/report"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
	"github.com/gregor-broker/gregor/compat-tests/harness"
	"github.com/gregor-broker/gregor/compat-tests/wire"
)

const (
	settleTopic      = "settled"
	settlePartitions = 12
	settleLimit      = 2 * time.Minute
	// settleCalm is how long a group is left alone between changes: longer than a
	// member waits until its next heartbeat, at the most.
	settleCalm = 6 * time.Second
	// settlePoll is how often it is asked whether a group changed.
	settlePoll = 5 * time.Millisecond
)

// settleClients are real clients that speak the consumer protocol (KIP-848).
var settleClients = []struct {
	name    string
	command func(addr, group string) (harness.MemberCommand, error)
}{
	{"Java", func(addr, group string) (harness.MemberCommand, error) {
		return harness.JavaMember("--bootstrap-server", addr, "--topic", settleTopic, "--group-id", group, "--group-protocol", "consumer")
	}},
	{"librdkafka", func(addr, group string) (harness.MemberCommand, error) {
		return harness.PythonMember("librdkafka_member.py", addr, settleTopic, group, "group.protocol=consumer")
	}},
	{"franz-go", func(addr, group string) (harness.MemberCommand, error) {
		return harness.FranzMember(addr, settleTopic, group, "consumer:uniform")
	}},
}

// settles are the seconds that groups of a few members took, repetition by repetition.
type settles struct{ join, leave, kill []float64 }

// Settle measures how long a small group of real clients takes until every partition is
// consumed again, after a member joins, leaves in order and is killed.
func Settle(b *suite.Bench) error {
	rows := map[string]map[string]*settles{}
	for _, s := range b.Brokers() {
		rows[s.Name] = map[string]*settles{}
		if err := s.CreateTopic(settleTopic, settlePartitions); err != nil {
			return err
		}
		defer s.DeleteTopic(settleTopic) //nolint:errcheck // the broker ends soon
		if err := s.AwaitCoordinator(brokers.GroupCoordinator, "settle"); err != nil {
			return err
		}
	}
	b.Logf("scenario 10.4: groups of three real clients")
	// All groups run side by side: they wait for heartbeats and timeouts, and need little CPU.
	var groups []func() error
	for _, c := range settleClients {
		for _, s := range b.Brokers() {
			r, group := &settles{}, "settle-"+c.name
			rows[s.Name][c.name] = r
			command, err := c.command(s.Addr, group)
			if err != nil {
				return fmt.Errorf("%s: %w", c.name, err)
			}
			groups = append(groups, func() error {
				if err := settleGroup(s, group, command, b.SlowReps(), r); err != nil {
					return fmt.Errorf("%s, %s: %w", c.name, s.Name, err)
				}
				b.Logf("  %-8s %-10s joined: %.2f s, left: %.2f s, killed: %.1f s", s.Name, c.name, r.join, r.leave, r.kill)
				return nil
			})
		}
	}
	var next atomic.Int32
	if err := machine.Parallel(len(groups), func() error { return groups[next.Add(1)-1]() }); err != nil {
		return err
	}
	reportSettles(b.Report, suite.Names(b.Brokers()), rows)
	return nil
}

// settleGroup has a third member join a group of two and leave it, reps times. Then it kills one of the two.
func settleGroup(s *brokers.Subject, group string, command harness.MemberCommand, reps int, out *settles) (err error) {
	if err := awaitGroup(s, group); err != nil {
		return err
	}
	g := &realGroup{owners: map[*harness.Member]map[int32]bool{}, changed: make(chan struct{}, 1)}
	defer g.stop()
	if g.c, err = wire.Dial(s.Addr); err != nil {
		return err
	}
	defer g.c.Close()
	g.name = group
	for range 2 {
		if _, err := g.start(command); err != nil {
			return err
		}
	}
	if _, err := g.settled(-1); err != nil {
		return err
	}
	time.Sleep(settleCalm)
	change := func(to *[]float64, do func() error) error {
		epoch, err := g.epoch()
		if err == nil {
			err = do()
		}
		if err != nil {
			return err
		}
		took, err := g.settled(epoch)
		*to = append(*to, took.Seconds())
		time.Sleep(settleCalm)
		return err
	}
	for range reps {
		var third *harness.Member
		if err := change(&out.join, func() (err error) { third, err = g.start(command); return err }); err != nil {
			return fmt.Errorf("a member joins: %w", err)
		}
		if err := change(&out.leave, func() error { return g.end(third, syscall.SIGTERM) }); err != nil {
			return fmt.Errorf("a member leaves: %w", err)
		}
	}
	began := time.Now()
	for m := range g.owners {
		if err := g.end(m, syscall.SIGKILL); err != nil {
			return err
		}
		break
	}
	if _, err := g.settled(-1); err != nil {
		return fmt.Errorf("a member is killed: %w", err)
	}
	out.kill = append(out.kill, time.Since(began).Seconds())
	return nil
}

// realGroup is a group of clients in processes of their own, as they see it.
type realGroup struct {
	name string
	c    *wire.Conn

	mu      sync.Mutex
	owners  map[*harness.Member]map[int32]bool
	changed chan struct{} // holds one while there is news
}

func (g *realGroup) start(command harness.MemberCommand) (*harness.Member, error) {
	g.mu.Lock()
	defer g.mu.Unlock() // nothing is heard of it before it is known
	m, err := harness.StartMember("member", g.heard, command)
	if err == nil {
		g.owners[m] = map[int32]bool{}
	}
	return m, err
}

func (g *realGroup) heard(m *harness.Member, e harness.Event) {
	g.mu.Lock()
	defer g.mu.Unlock()
	owned := g.owners[m]
	if owned == nil {
		return // it was told to end
	}
	for _, p := range e.Partitions {
		switch e.Name {
		case "partitions_assigned":
			owned[p.Partition] = true
		case "partitions_revoked":
			delete(owned, p.Partition)
		}
	}
	select {
	case g.changed <- struct{}{}:
	default:
	}
}

// end sends a member a signal. What it has counts no more.
func (g *realGroup) end(m *harness.Member, s syscall.Signal) error {
	g.mu.Lock()
	delete(g.owners, m)
	g.mu.Unlock()
	return m.Signal(s)
}

// even tells whether each partition has one owner, and each member as many as the others.
func (g *realGroup) even() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	all := map[int32]bool{}
	for _, owned := range g.owners {
		if len(owned)*len(g.owners) != settlePartitions {
			return false
		}
		for p := range owned {
			all[p] = true
		}
	}
	return len(all) == settlePartitions
}

// epoch is the group's, which grows when a member comes or goes.
func (g *realGroup) epoch() (int32, error) {
	req := kmsg.NewPtrConsumerGroupDescribeRequest()
	req.Groups = []string{g.name}
	resp, err := g.c.Do(req)
	if err != nil {
		return 0, err
	}
	d := resp.(*kmsg.ConsumerGroupDescribeResponse).Groups[0]
	return d.Epoch, brokers.Failed("ConsumerGroupDescribe", d.ErrorCode)
}

// settled waits until the group has another epoch than before and then until it is even,
// and returns how long the second took. Starting and ending a client is no part of it.
func (g *realGroup) settled(before int32) (time.Duration, error) {
	deadline := time.Now().Add(settleLimit)
	for before >= 0 {
		now, err := g.epoch()
		if err != nil {
			return 0, err
		}
		if now != before {
			break
		}
		if time.Now().After(deadline) {
			return 0, errors.New("the group does not change")
		}
		time.Sleep(settlePoll)
	}
	began := time.Now()
	for !g.even() {
		select {
		case <-g.changed:
		case <-time.After(time.Until(deadline)):
			return 0, fmt.Errorf("not settled after %s", settleLimit)
		}
	}
	return time.Since(began), nil
}

// stop ends all members.
func (g *realGroup) stop() {
	g.mu.Lock()
	owners := g.owners
	g.owners = nil
	g.mu.Unlock()
	for m := range owners {
		_ = m.Signal(syscall.SIGKILL)
		<-m.Done()
	}
}

func reportSettles(r *report.Report, order []string, rows map[string]map[string]*settles) {
	r.Body.WriteString("\n## 10.4 A group of three real clients, KIP-848: seconds until every partition is consumed again\n\n| client | | one joins | one leaves | one is killed |\n|---|---|---|---|---|\n")
	for _, c := range settleClients {
		for _, name := range order {
			x := rows[name][c.name]
			fmt.Fprintf(&r.Body, "| %s | %s | %s | %s | %s |\n", c.name, name,
				stats.SpreadOf(x.join).Format("%.2f"), stats.SpreadOf(x.leave).Format("%.2f"), stats.SpreadOf(x.kill).Format("%.1f"))
		}
	}
}
