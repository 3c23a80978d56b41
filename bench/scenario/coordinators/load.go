package coordinators

import (
	"fmt"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/report"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
	"github.com/gregor-broker/gregor/compat-tests/wire"
)

// shardOf is the partition of __consumer_offsets that a group belongs to: the
// hash of a Java string.
func shardOf(group string) int32 {
	var h int32
	for _, c := range []byte(group) {
		h = 31*h + int32(c)
	}
	return (h & 0x7fffffff) % brokers.OffsetsShards
}

// shardGroups are the names of n groups of one shard.
func shardGroups(shard int32, n int) []string {
	var out []string
	for i := 0; len(out) < n; i++ {
		if g := fmt.Sprintf("load-%d", i); shardOf(g) == shard {
			out = append(out, g)
		}
	}
	return out
}

// loads is what one state of the log costs a starting broker.
type loads struct {
	ready, cpu []float64 // s from exec until the coordinator answers; CPU-s until then
	resident   []float64 // MB then
	logMB      float64   // on disk
}

// The states in which a broker is started.
const (
	loadBare     = "no offset committed"
	loadDirty    = "as committed"
	loadCompacts = "compacted"
)

// LoadCoordinator measures how long a broker takes, from its start, until the
// coordinator of a shard with very many committed offsets answers.
func LoadCoordinator(b *suite.Bench) error {
	groups := shardGroups(brokers.LoadShard, max(b.Offsets/brokers.LoadPartitions, 1))
	b.Logf("scenario 10.3: load of %d offsets of %d groups, each committed %d times", len(groups)*brokers.LoadPartitions, len(groups), brokers.LoadRounds)
	states := []string{loadBare, loadDirty, loadCompacts}
	rows := map[string]map[string]*loads{loadBare: {}, loadDirty: {}, loadCompacts: {}}
	for _, name := range suite.Names(b.Brokers()) {
		if err := loadStates(b, name, states, groups, rows); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	reportLoads(b.Report, fmt.Sprintf("10.3 Start with %d committed offsets in one shard (%d groups of %d partitions, each committed %d times)",
		len(groups)*brokers.LoadPartitions, len(groups), brokers.LoadPartitions, brokers.LoadRounds), states, suite.Names(b.Brokers()), rows)
	return nil
}

// loadStates takes a new broker through the states, and restarts it once in each.
func loadStates(b *suite.Bench, name string, states, groups []string, rows map[string]map[string]*loads) error {
	held := b.Tools
	held.Both = loadSettings(b)
	s, err := held.Prepare(name, b.Dir)
	if err != nil {
		return err
	}
	defer s.Stop()
	if err := s.Start(); err != nil {
		return err
	}
	for _, state := range states {
		if err := bringTo(b, s, state, groups); err != nil {
			return fmt.Errorf("%s: %w", state, err)
		}
		if err := s.Broker.Stop(); err != nil {
			return err
		}
		l := &loads{logMB: float64(offsetsLogSize(s)) / 1e6}
		rows[state][name] = l
		if err := loadOnce(s, groups[len(groups)-1], state != loadBare, l); err != nil {
			return fmt.Errorf("%s: %w", state, err)
		}
		b.Logf("  %-8s %-20s %.0f MB of log: ready after %.2f s and %.2f CPU-s, %.0f MB resident", name, state, l.logMB, l.ready[0], l.cpu[0], l.resident[0])
	}
	return nil
}

// loadSettings keep the cleaner away until it is asked for. The active segment is never cleaned,
// so a segment must be a small part of the log.
func loadSettings(b *suite.Bench) []string {
	return []string{
		"log.cleaner.backoff.ms=500", "log.cleaner.min.compaction.lag.ms=86400000",
		fmt.Sprint("offsets.topic.segment.bytes=", max(machine.Megabyte, 32*b.Offsets)),
	}
}

// bringTo brings a running broker's log of offsets from the state before to the given one.
func bringTo(b *suite.Bench, s *brokers.Subject, state string, groups []string) error {
	switch state {
	case loadDirty:
		return commitAll(s, groups)
	case loadCompacts:
		return compactOffsets(s, b.Waits.Compacted)
	}
	if err := s.CreateTopic(brokers.LoadTopic, brokers.LoadPartitions); err != nil {
		return err
	}
	return s.AwaitCoordinator(brokers.GroupCoordinator, groups[0])
}

// commitAll commits all offsets of all groups again and again.
func commitAll(s *brokers.Subject, groups []string) error {
	if err := awaitGroup(s, groups[0]); err != nil {
		return err
	}
	c := &clients.Committers{S: s}
	for i, g := range groups {
		m := &clients.Member{Group: g, Topic: brokers.LoadTopic, Partitions: brokers.LoadPartitions, Epoch: -1}
		c.Frames = append(c.Frames, clients.Encode(m.CommitRequest(), int32(i)))
	}
	if err := c.Dial(clients.DialRaw); err != nil {
		return err
	}
	defer c.Close()
	return c.Flood(brokers.LoadRounds * len(groups))
}

// compactOffsets lets the cleaner work and waits until the smaller log has kept its size for still.
func compactOffsets(s *brokers.Subject, still time.Duration) error {
	before := offsetsLogSize(s)
	if err := s.Configure(kmsg.ConfigResourceTypeTopic, brokers.OffsetsTopic, "min.compaction.lag.ms=0", "min.cleanable.dirty.ratio=0.01"); err != nil {
		return err
	}
	last, since := before, time.Now()
	for deadline := time.Now().Add(3 * time.Minute); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		if now := offsetsLogSize(s); now != last {
			last, since = now, time.Now()
		}
		if last < before*3/4 && time.Since(since) > still {
			return nil
		}
	}
	return fmt.Errorf("the log of %d bytes is not compacted, but %d", before, last)
}

func offsetsLogSize(s *brokers.Subject) int64 {
	files, _ := filepath.Glob(filepath.Join(s.Broker.DataDir, fmt.Sprintf("%s-%d", brokers.OffsetsTopic, brokers.LoadShard), "*.log*"))
	var n int64
	for _, f := range files {
		n += brokers.DiskSize(f)
	}
	return n
}

// loadOnce starts the broker and waits for its answer.
func loadOnce(s *brokers.Subject, group string, committed bool, out *loads) error {
	want := int64(-1)
	if committed {
		want = clients.CommitOffset
	}
	start := time.Now()
	if err := s.Launch(); err != nil {
		return err
	}
	c, err := s.Connect()
	if err != nil {
		return err
	}
	_ = c.Close()
	got, err := fetchOffset(s, group)
	took := time.Since(start)
	if err != nil || got != want {
		return fmt.Errorf("offset %d is committed, not %d; %w", got, want, err)
	}
	cpu, err := machine.ProcessCPU(s.PID)
	if err != nil {
		return err
	}
	resident, _, err := machine.Memory(s.PID)
	if err != nil {
		return err
	}
	out.ready, out.cpu = append(out.ready, took.Seconds()), append(out.cpu, cpu.Seconds())
	out.resident = append(out.resident, float64(resident)/1e6)
	return s.Broker.AwaitReady()
}

// awaitGroup returns once the group's coordinator answers.
func awaitGroup(s *brokers.Subject, group string) error {
	_, err := fetchOffset(s, group)
	return err
}

// fetchOffset returns the offset that a group has committed for the last of its
// partitions, as soon as its coordinator answers.
func fetchOffset(s *brokers.Subject, group string) (offset int64, err error) {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Version = 9
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group = group
	t := kmsg.NewOffsetFetchRequestGroupTopic()
	t.Topic, t.Partitions = brokers.LoadTopic, []int32{brokers.LoadPartitions - 1}
	g.Topics = append(g.Topics, t)
	req.Groups = append(req.Groups, g)
	err = s.Patiently(func(c *wire.Conn) (int16, error) {
		r, err := c.Do(req)
		if err != nil {
			return 0, err
		}
		resp := r.(*kmsg.OffsetFetchResponse).Groups[0]
		if resp.ErrorCode != 0 {
			return resp.ErrorCode, nil
		}
		offset = resp.Topics[0].Partitions[0].Offset
		return 0, nil
	})
	return offset, err
}

func reportLoads(r *report.Report, title string, states, order []string, rows map[string]map[string]*loads) {
	fmt.Fprintf(&r.Body, "\n## %s\n\n| | log of the shard | MB | exec to the first answer, s | CPU-s until then | load alone, s | resident then, MB |\n|---|---|---|---|---|---|---|\n", title)
	for _, state := range states {
		for _, name := range order {
			l, bare := rows[state][name], rows[states[0]][name]
			alone := "-"
			if l != bare {
				alone = fmt.Sprintf("%.2f", stats.SpreadOf(l.ready).Median-stats.SpreadOf(bare.ready).Median)
			}
			fmt.Fprintf(&r.Body, "| %s | %s | %.0f | %s | %s | %s | %s |\n", name, state, l.logMB,
				stats.SpreadOf(l.ready).Format("%.2f"), stats.SpreadOf(l.cpu).Format("%.2f"), alone, stats.SpreadOf(l.resident).Format("%.0f"))
		}
	}
}
