package lifecycle

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/report"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
)

const (
	idleTopic      = "idle"
	idlePartitions = 100
	idleAssigned   = 10 // partitions of each consumer
	// idleDialers connect at a time. More would overflow Kafka's listen queue of 50.
	idleDialers = 20
)

// IdleConsumers measures long polls that find no record. The brokers do not take turns, because
// the client would need twice the file descriptors.
func IdleConsumers(b *suite.Bench) error {
	b.Logf("scenario 20: %d idle consumers", b.Consumers)
	var rows []*stats.Series
	sessions, resident := map[string]int64{}, map[string]int64{}
	for _, s := range b.Brokers() {
		if err := s.CreateTopic(idleTopic, idlePartitions); err != nil {
			return err
		}
		p := newPollers(b.Waits.LongPoll)
		row, err := measurePollers(b, s, p)
		sessions[s.Name] = p.sessions.Load()
		resident[s.Name], _, _ = machine.Memory(s.PID)
		p.close()
		if err = cmp.Or(err, s.DeleteTopic(idleTopic)); err != nil {
			return fmt.Errorf("%s: %w", s.Name, err)
		}
		rows = append(rows, row...)
	}
	b.Report.Costs(fmt.Sprintf("20. %d idle consumers", b.Consumers), "poll", rows,
		report.Column{Title: "fetch sessions", Cell: func(s *stats.Series) string { return fmt.Sprint(sessions[s.Line]) }},
		report.Column{Title: "resident, MB", Cell: func(s *stats.Series) string { return fmt.Sprint(resident[s.Line] / 1e6) }})
	b.Report.Note("Each consumer has a connection, and polls %d empty partitions with `fetch.max.wait.ms=%d`. A consumer that gets no fetch "+
		"session lists its partitions in every request. Each broker has its default number of sessions.", idleAssigned, b.Waits.LongPoll.Milliseconds())
	b.Report.RatioAim("idle consumers against Kafka", rows, "gregor", "kafka", (*stats.Series).CPUEach, 0.3)
	return nil
}

func measurePollers(b *suite.Bench, s *brokers.Subject, p *pollers) ([]*stats.Series, error) {
	if err := p.start(s.Addr, b.Consumers); err != nil {
		return nil, err
	}
	round := func() error { return p.await(int64(b.Consumers)) }
	if err := cmp.Or(round(), b.WarmUp(s, b.Warmup, round)); err != nil {
		return nil, err
	}
	return b.TakeTurns([]suite.Trial{{Line: s.Name, Run: func() (stats.Sample, error) {
		before := p.polls.Load()
		m, err := s.Timed(0, round)
		m.Amount = p.polls.Load() - before
		return m, err
	}}}, b.FewReps())
}

// pollers are consumers that each hold a long poll. The first one that fails ends all.
type pollers struct {
	wait            time.Duration
	ctx             context.Context
	end             context.CancelCauseFunc
	running         sync.WaitGroup
	polls, sessions atomic.Int64
}

func newPollers(wait time.Duration) *pollers {
	p := &pollers{wait: wait}
	p.ctx, p.end = context.WithCancelCause(context.Background())
	return p
}

// start connects n consumers, and spreads their first polls evenly over the time of one poll.
func (p *pollers) start(addr string, n int) error {
	conns := make([]net.Conn, n)
	var next atomic.Int64
	err := machine.Parallel(idleDialers, func() (err error) {
		for i := next.Add(1) - 1; i < int64(n) && err == nil; i = next.Add(1) - 1 {
			conns[i], err = p.dial(addr)
		}
		return err
	})
	if err != nil {
		return err
	}
	for i, conn := range conns {
		p.running.Go(func() {
			time.Sleep(p.wait * time.Duration(i) / time.Duration(n))
			p.end(p.poll(conn, i*idleAssigned%idlePartitions))
		})
	}
	return nil
}

// dial returns a connection that the broker has accepted.
func (p *pollers) dial(addr string) (net.Conn, error) {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(p.ctx, func() {
		_ = conn.(*net.TCPConn).SetLinger(0) // leaves no port in TIME_WAIT
		_ = conn.Close()
	})
	return conn, clients.Exchange(conn, clients.Encode(kmsg.NewPtrApiVersionsRequest(), 1), kmsg.NewPtrApiVersionsResponse())
}

// poll fetches until an error. Like a Java consumer, it asks for a fetch session until it has one.
func (p *pollers) poll(conn net.Conn, firstPartition int) error {
	topic := kmsg.NewFetchRequestTopic()
	topic.Topic = idleTopic
	for i := range idleAssigned {
		part := kmsg.NewFetchRequestTopicPartition()
		part.Partition, part.PartitionMaxBytes = int32(firstPartition+i), machine.Megabyte
		topic.Partitions = append(topic.Partitions, part)
	}
	full := kmsg.NewFetchRequest()
	full.Version, full.MinBytes, full.MaxBytes, full.MaxWaitMillis = 12, 1, clients.FetchMaxBytes, int32(p.wait.Milliseconds())
	full.SessionEpoch, full.Topics = 0, []kmsg.FetchRequestTopic{topic}
	for req := full; ; p.polls.Add(1) {
		resp := kmsg.FetchResponse{Version: req.Version}
		if err := clients.Exchange(conn, clients.Encode(&req, 1), &resp); err != nil {
			return err
		}
		if resp.ErrorCode == kerr.FetchSessionIDNotFound.Code { // evicted
			req = full
			p.sessions.Add(-1)
			continue
		}
		if err := fetched(&resp); err != nil {
			return err
		}
		if resp.SessionID != 0 {
			if req.SessionID == 0 {
				p.sessions.Add(1)
			}
			req.SessionID, req.SessionEpoch, req.Topics = resp.SessionID, req.SessionEpoch+1, nil
		}
	}
}

// fetched returns the first error in a Fetch response.
func fetched(resp *kmsg.FetchResponse) error {
	code := resp.ErrorCode
	for _, t := range resp.Topics {
		for _, part := range t.Partitions {
			code = cmp.Or(code, part.ErrorCode)
		}
	}
	return brokers.Failed("Fetch", code)
}

// await returns after n more polls. It looks at a counter now and then, which adds no work to a poll.
func (p *pollers) await(n int64) error {
	for want := p.polls.Load() + n; p.polls.Load() < want && p.ctx.Err() == nil; {
		time.Sleep(20 * time.Millisecond)
	}
	return context.Cause(p.ctx)
}

func (p *pollers) close() {
	p.end(nil)
	p.running.Wait()
}
