package clients

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/stats"
)

const (
	CommitConnections = 10
	CommitPartitions  = 6 // in each commit
	CommitOffset      = 1_000_000
	CommitWindow      = 5 // commits in flight on a connection, one for each of as many groups
)

// Committers are groups of one member each, of the classic protocol, that
// commit over a few connections.
type Committers struct {
	S      *brokers.Subject
	Conns  []*RawConn
	Frames [][]byte // one for each group
}

// Joiners is how many groups form at a time, which takes them
// group.initial.rebalance.delay.ms.
const Joiners = 500

// CommitRequest commits an offset for each of the topic's partitions.
func (m *Member) CommitRequest() *kmsg.OffsetCommitRequest {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Version = 9
	req.Group, req.Generation, req.MemberID = m.Group, m.Epoch, m.ID
	t := kmsg.NewOffsetCommitRequestTopic()
	t.Topic = m.Topic
	for i := range m.Partitions {
		p := kmsg.NewOffsetCommitRequestTopicPartition()
		p.Partition, p.Offset, p.Metadata = i, CommitOffset, kmsg.StringPtr("")
		t.Partitions = append(t.Partitions, p)
	}
	req.Topics = append(req.Topics, t)
	return req
}

// Echo is the committers that send what c sends to the floor, which sends as many bytes back
// as a broker.
func (c *Committers) Echo(floor *brokers.Subject) (*Committers, error) {
	longest := 0
	for _, f := range c.Frames {
		longest = max(longest, len(f))
	}
	e := &Committers{S: floor}
	for _, f := range c.Frames { // the floor knows one size
		e.Frames = append(e.Frames, append(f[:len(f):len(f)], make([]byte, longest-len(f))...))
	}
	return e, e.Dial(func(addr string) (*RawConn, error) {
		conn, err := DialRaw(addr)
		if err != nil {
			return nil, err
		}
		return conn, conn.Write(fmt.Appendf(nil, "echo %d %d\n", longest, echoAnswer))
	})
}

// echoAnswer is about the size of an OffsetCommit response.
const echoAnswer = 80

func (c *Committers) Dial(one func(addr string) (*RawConn, error)) error {
	for range CommitConnections {
		conn, err := one(c.S.Addr)
		if err != nil {
			return err
		}
		c.Conns = append(c.Conns, conn)
	}
	return nil
}

func (c *Committers) Close() {
	for _, conn := range c.Conns {
		conn.Close()
	}
}

func (c *Committers) Send(i int) error {
	return c.Conns[i%len(c.Conns)].Write(c.Frames[i%len(c.Frames)])
}

// Receive reads the answer to request i and looks at it.
func (c *Committers) Receive(i int) error {
	conn := c.Conns[i%len(c.Conns)]
	if c.S.Broker == nil {
		_, err := conn.ReadN(echoAnswer)
		return err
	}
	frame, err := conn.frame()
	if err != nil {
		return err
	}
	resp := kmsg.OffsetCommitResponse{Version: 9}
	if err := decode(frame, &resp); err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err := brokers.Failed("OffsetCommit", p.ErrorCode); err != nil {
				return err
			}
		}
	}
	return nil
}

// AwaitGroups commits for each group until that succeeds. A broker that was paused for longer than its session has been fenced,
// and loads its groups again.
func (c *Committers) AwaitGroups() error {
	deadline := time.Now().Add(time.Minute)
	for i := 0; i < len(c.Frames); {
		if err := c.Send(i); err != nil {
			return err
		}
		switch err := c.Receive(i); {
		case err == nil:
			i++
		case time.Now().After(deadline):
			return err
		}
	}
	return nil
}

// Flood commits n times, as fast as the answers come.
func (c *Committers) Flood(n int) error {
	window := CommitWindow * len(c.Conns)
	for i := range n {
		if i >= window {
			if err := c.Receive(i - window); err != nil {
				return err
			}
		}
		if err := c.Send(i); err != nil {
			return err
		}
	}
	return machine.ForEach(max(n-window, 0), n, 1, c.Receive)
}

// NewCommitter creates a topic, and connects to the coordinator of a group without members that has the same name.
func NewCommitter(c *brokers.Cluster, name string) (*Committers, error) {
	s := c.Subject()
	if err := errors.Join(c.CreateTopic(name, brokers.Rotations[:1]), s.AwaitCoordinator(brokers.GroupCoordinator, name)); err != nil {
		return nil, err
	}
	if err := c.AwaitISR(context.Background(), "__consumer_offsets"); err != nil {
		return nil, err
	}
	resp, err := s.Do(&kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: name})
	if err != nil {
		return nil, err
	}
	found := resp.(*kmsg.FindCoordinatorResponse)
	if err := brokers.Failed("FindCoordinator", found.ErrorCode); err != nil {
		return nil, err
	}
	conn, err := DialRaw(c.Nodes[found.NodeID-1].Addr)
	m := &Member{Group: name, Topic: name, Partitions: 1, Epoch: -1}
	return &Committers{S: s, Conns: []*RawConn{conn}, Frames: [][]byte{Encode(m.CommitRequest(), 0)}}, err
}

// Bursts returns the milliseconds that n commits take together. The pause lets the followers' next fetches reach the leader.
func (c *Committers) Bursts(reps, n int, pause time.Duration) (stats.Spread, error) {
	var millis []float64
	for range reps {
		time.Sleep(pause)
		began := time.Now()
		if err := errors.Join(machine.ForEach(0, n, 1, c.Send), machine.ForEach(0, n, 1, c.Receive)); err != nil {
			return stats.Spread{}, err
		}
		millis = append(millis, time.Since(began).Seconds()*1e3)
	}
	return stats.SpreadOf(millis), nil
}
