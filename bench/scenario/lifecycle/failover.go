package lifecycle

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/report"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// fault is what happens to the leader of a partition, and how it is undone.
type fault struct {
	name string
	do   func(*harness.Broker) error
	undo func(*harness.Broker) error
	// controller says that the leader is the active controller too.
	controller bool
	// common says that the main report has the fault too. Each fault takes Kafka about 20 s.
	common bool
}

var faults = []fault{
	{name: "kill -9 of the leader", do: killed, undo: (*harness.Broker).Start, common: true},
	{name: "kill -9 of leader and controller in one", do: killed, undo: (*harness.Broker).Start, controller: true},
	{name: "SIGSTOP of the leader", do: frozen, undo: rebooted, common: true},
	{name: "SIGSTOP of leader and controller in one", do: frozen, undo: rebooted, controller: true},
	{name: "clean stop of the leader", do: (*harness.Broker).Stop, undo: (*harness.Broker).Start},
}

func killed(n *harness.Broker) error {
	n.Kill()
	return nil
}

// frozen stands in for a lost machine: the connections of the node stay open, and nothing responds.
func frozen(n *harness.Broker) error { return syscall.Kill(n.Pid(), syscall.SIGSTOP) }

// rebooted ends the frozen process, as the reboot of a lost machine does. A process that resumed after a short
// pause would get a longer timeout from gregor's failure detector, and so delay the next measurement.
func rebooted(n *harness.Broker) error {
	n.Kill()
	return n.Start()
}

// What the producer of the failover scenario does.
const (
	failoverEvery = 5 * time.Millisecond
	// FailoverPatience is how long it waits for an answer before it looks for
	// another leader: far below what clients default to, so that what is seen is
	// the cluster's part of the time.
	FailoverPatience = 250 * time.Millisecond
	// failoverBreak is a time without acknowledgements after which they are not steady any more.
	failoverBreak = 500 * time.Millisecond
	failoverLimit = time.Minute
)

// Failover measures the longest time between two acknowledgements that an
// acks=all producer gets when the leader of its partition goes. Unless a fault
// says otherwise, the leader is not the controller.
func Failover(b *suite.Bench) error {
	b.Logf("scenario 15: failover, %d brokers", brokers.ClusterNodes)
	cs := b.Clusters
	chosen := slices.DeleteFunc(slices.Clone(faults), func(f fault) bool { return b.Tools.Durable && !f.common })
	const topic = "failover"
	rows := map[string]map[string][]float64{}
	for _, c := range cs {
		rows[c.Name] = map[string][]float64{}
		if err := c.CreateTopic(topic, brokers.Rotations); err != nil {
			return err
		}
	}
	for rep := range b.FewReps() {
		for _, f := range chosen {
			for _, c := range cs {
				if c.Name == "kafka" && rep > 0 {
					continue // a round takes Kafka over a minute, and its timers decide the results
				}
				gap, err := failOnce(b, c, topic, int32(len(brokers.Rotations)), f)
				if err != nil {
					return fmt.Errorf("%s, %s: %w", c.Name, f.name, err)
				}
				rows[c.Name][f.name] = append(rows[c.Name][f.name], gap.Seconds()*1e3)
				b.Logf("  %-8s %-40s no acknowledgement for %.0f ms", c.Name, f.name, gap.Seconds()*1e3)
			}
		}
	}
	reportFailovers(b.Report, cs, chosen, rows)
	if b.Kafka != nil {
		for _, f := range chosen {
			b.Report.Compare("the failover after a "+f.name, "%.0f ms", stats.SpreadOf(rows["gregor"][f.name]).Median, stats.SpreadOf(rows["kafka"][f.name]).Median)
		}
		b.Report.Note("Kafka is measured once for each fault. It notices a dead broker after `broker.session.timeout.ms`, which is 9 s.")
	}
	return nil
}

func failOnce(b *suite.Bench, c *brokers.Cluster, topic string, partitions int32, f fault) (time.Duration, error) {
	controller, err := c.AwaitRecovery(topic, partitions)
	if err != nil {
		return 0, err
	}
	partition := controller % brokers.ClusterNodes // led by the node after the controller
	if f.controller {
		partition = controller - 1
	}
	victim := c.Nodes[partition]
	p, err := newPulse(c, topic, partition, b.Patience)
	if err != nil {
		return 0, err
	}
	defer p.close()
	if err := p.calm(b.Waits.Calm); err != nil {
		return 0, fmt.Errorf("before: %w", err)
	}
	began := time.Now()
	if err := f.do(victim); err != nil {
		return 0, err
	}
	err = p.calm(b.Waits.Calm)
	gap := p.longestSince(began)
	if undoErr := machine.OnAnyCPU(func() error { return f.undo(victim) }); err == nil {
		err = undoErr
	}
	return gap, err
}

// pulse is a producer that writes a small record to one partition every few
// milliseconds and notes when each is acknowledged. It has one request under way
// at a time, gives up on it soon, and asks each node in turn for the leader.
type pulse struct {
	c     *brokers.Cluster
	conn  net.Conn
	frame []byte
	topic string
	part  int32
	stop  chan struct{}
	done  sync.WaitGroup
	// patience is how long the producer waits for a connection or a response.
	patience time.Duration

	mu   sync.Mutex
	acks []time.Time
}

func newPulse(c *brokers.Cluster, topic string, partition int32, patience time.Duration) (*pulse, error) {
	l, err := clients.NewLoad(topic, clients.Shape{Records: 1, ValueBytes: 100, Batches: 1, Partitions: 1, FirstPartition: int(partition)})
	if err != nil {
		return nil, err
	}
	b := l.Frames[0].Batches[0]
	for i := 43; i < 57; i++ { // no producer id, epoch and sequence: what is lost is not missed
		b[i] = 0xff
	}
	b.ResetCRC()
	p := &pulse{c: c, frame: l.Frames[0].Bytes, topic: topic, part: partition, patience: patience, stop: make(chan struct{})}
	p.done.Go(p.run)
	return p, nil
}

func (p *pulse) run() {
	tick := time.NewTicker(failoverEvery)
	defer tick.Stop()
	defer p.disconnect()
	for next := 0; ; {
		select {
		case <-p.stop:
			return
		case <-tick.C:
		}
		if p.conn == nil {
			next++
			p.conn = p.connect(p.c.Nodes[next%brokers.ClusterNodes].Addr)
		}
		if p.conn == nil {
			continue
		}
		if p.write() != nil {
			p.disconnect()
			continue
		}
		p.mu.Lock()
		p.acks = append(p.acks, time.Now())
		p.mu.Unlock()
	}
}

// connect asks a node who leads, and connects to it.
func (p *pulse) connect(addr string) net.Conn {
	req := kmsg.NewPtrMetadataRequest()
	req.Version = 8
	t := kmsg.NewMetadataRequestTopic()
	t.Topic = &p.topic
	req.Topics = append(req.Topics, t)
	c, err := net.DialTimeout("tcp", addr, p.patience)
	if err != nil {
		return nil
	}
	defer c.Close()
	resp := kmsg.MetadataResponse{Version: 8}
	if err := p.exchange(c, clients.Encode(req, 1), &resp); err != nil || len(resp.Topics) != 1 {
		return nil
	}
	for _, q := range resp.Topics[0].Partitions {
		if q.Partition == p.part && q.Leader > 0 {
			leader, err := net.DialTimeout("tcp", p.c.Nodes[q.Leader-1].Addr, p.patience)
			if err == nil {
				return leader
			}
		}
	}
	return nil
}

func (p *pulse) write() error {
	resp := kmsg.ProduceResponse{Version: 12}
	if err := p.exchange(p.conn, p.frame, &resp); err != nil {
		return err
	}
	return brokers.Failed("Produce", resp.Topics[0].Partitions[0].ErrorCode)
}

func (p *pulse) disconnect() {
	if p.conn != nil {
		_ = p.conn.Close()
		p.conn = nil
	}
}

// exchange sends a request and reads its answer, patiently but not for long.
func (p *pulse) exchange(c net.Conn, request []byte, resp kmsg.Response) error {
	if err := c.SetDeadline(time.Now().Add(p.patience)); err != nil {
		return err
	}
	return clients.Exchange(c, request, resp)
}

// calm waits until new acknowledgements have come without a break for d. It polls, so that it adds no
// work to the writer whose gaps are measured.
func (p *pulse) calm(d time.Duration) error {
	began := time.Now()
	for time.Since(began) < failoverLimit {
		time.Sleep(100 * time.Millisecond)
		if first, last := p.steadySince(began); !first.IsZero() && last.Sub(first) >= d {
			return nil
		}
	}
	return fmt.Errorf("no steady acknowledgements within %s", failoverLimit)
}

// steadySince returns the first and the last acknowledgement of the latest series without a
// break. It ignores the acknowledgements before began, and returns zero if there are no others.
func (p *pulse) steadySince(began time.Time) (first, last time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, ack := range p.acks {
		if ack.Before(began) {
			continue
		}
		if first.IsZero() || ack.Sub(last) > failoverBreak {
			first = ack
		}
		last = ack
	}
	return first, last
}

// longestSince is the longest time without an acknowledgement that ended after
// began.
func (p *pulse) longestSince(began time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	var longest time.Duration
	for i := 1; i < len(p.acks); i++ {
		if p.acks[i].After(began) {
			longest = max(longest, p.acks[i].Sub(p.acks[i-1]))
		}
	}
	return longest
}

func (p *pulse) close() {
	close(p.stop)
	p.done.Wait()
}

func reportFailovers(r *report.Report, cs []*brokers.Cluster, faults []fault, rows map[string]map[string][]float64) {
	fmt.Fprintf(&r.Body, "\n## 15. Failover: longest time without an acknowledgement of acks=all, %d brokers, milliseconds\n\n| |", brokers.ClusterNodes)
	for _, f := range faults {
		fmt.Fprintf(&r.Body, " %s |", f.name)
	}
	r.Body.WriteString("\n|---|" + strings.Repeat("---|", len(faults)) + "\n")
	for _, c := range cs {
		fmt.Fprintf(&r.Body, "| %s |", c.Name)
		for _, f := range faults {
			fmt.Fprintf(&r.Body, " %s |", stats.SpreadOf(rows[c.Name][f.name]).Format("%.0f"))
		}
		r.Body.WriteString("\n")
	}
}
