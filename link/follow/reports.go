package follow

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
)

// askTimeout bounds a question to another node.
const askTimeout = 3 * time.Second

// Question is what brokers ask each other.
type Question struct {
	// Revision is the metadata revision that the broker must apply before it responds.
	Revision int64
	// Sleepers asks for the coordinators' shards, too.
	Sleepers bool `json:",omitempty"`
	// Write asks only to append strays.
	Write *StrayWrite `json:",omitempty"`
	// Split asks only for the transactions that the cutover has split.
	Split *splitRequest `json:",omitempty"`
	// BatchBefore asks only for the batch before a resumption.
	BatchBefore *resumption `json:",omitempty"`
	// Clients only announces the digests of clients that are to be sent back to the source.
	Clients []uint64 `json:",omitempty"`
	// Risks asks only for the risks of forwarding in the broker's settings.
	Risks bool `json:"Risks,omitempty"`
	// ACLsOfLink asks only for the last comparison of the ACLs. It is the link's id.
	ACLsOfLink string `json:"ACLsOfLink,omitempty"`
	// DrainLink asks only to finish the forwarded batches, and to forward no more while the link has this revision.
	DrainLink int64 `json:"DrainLink,omitempty"`
}

// Answer is the report that a broker sends in response to a Question.
type Answer struct {
	Err            string `json:",omitempty"`
	Shadows        []replication.Shadow
	Sleepers       []Sleeper
	BytesPerSecond int64
	// Unverified says why the broker holds a cutover up; see resumptions. SlowToVerify says that this has lasted.
	Unverified   string `json:",omitempty"`
	SlowToVerify bool   `json:",omitempty"`
	// Findings come from the link coordinator.
	Findings   *Findings          `json:",omitempty"`
	Split      *splitTransactions `json:",omitempty"`
	Batch      *batchResponse     `json:",omitempty"`
	Risks      []risk             `json:"Risks,omitempty"`
	ACLs       *aclComparison     `json:"ACLs,omitempty"`
	Forwarding forwardingReport   `json:"Forwarding,omitzero"`
	// FirstCopySeconds is the result of firstCopyMeter.
	FirstCopySeconds int64 `json:"FirstCopySeconds,omitempty"`
}

// Answer handles a request that another broker sent with Options.Ask.
func (s *Service) Answer(ctx context.Context, q Question) Answer {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	if s.o.Cluster.Await(ctx, func(img *metadata.Image) bool { return img.Revision >= q.Revision }) != nil {
		return Answer{Err: "it is behind with the metadata"}
	}
	if len(q.Clients) > 0 {
		s.clients.learn(q.Clients)
		return Answer{}
	}
	if q.Write != nil {
		if err := s.appendLateWrites(ctx, q.Write); err != nil {
			return Answer{Err: err.Error()}
		}
		return Answer{}
	}
	if q.Split != nil {
		split, err := s.findSplit(ctx, q.Split)
		if err != nil {
			return Answer{Err: err.Error()}
		}
		return Answer{Split: split}
	}
	if q.BatchBefore != nil {
		batch, err := s.batchBefore(ctx, q.BatchBefore)
		if err != nil {
			return Answer{Err: err.Error()}
		}
		return Answer{Batch: batch}
	}
	if q.Risks {
		return Answer{Risks: s.brokerRisks(nil)}
	}
	n := s.session.Load()
	if n == nil || q.ACLsOfLink != "" && q.ACLsOfLink != n.id {
		return Answer{Err: "it has not taken up the link; its log may say why"}
	}
	if q.ACLsOfLink != "" {
		return Answer{ACLs: n.lastComparison()}
	}
	if q.DrainLink != 0 {
		n.drainForwarded(ctx, q.DrainLink)
		return Answer{}
	}
	a := Answer{Shadows: n.copier.Shadows(), BytesPerSecond: n.led.Load().bytesPerSecond, Findings: n.findings.Load()}
	a.Forwarding, a.FirstCopySeconds = n.reportForwarding(), n.led.Load().firstCopySeconds
	a.Unverified, a.SlowToVerify = n.resumed.unverified(s.o.Cluster.Image())
	if q.Sleepers {
		a.Sleepers = s.o.Coordinators.Sleepers(ctx)
	}
	return a
}

func (s *Service) ask(ctx context.Context, broker int32, q Question) (a Answer, err error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout+time.Second)
	defer cancel()
	if broker == s.o.NodeID {
		a, err = s.askSelf(ctx, q)
	} else {
		a, err = s.o.Ask(ctx, broker, q)
	}
	switch {
	case err != nil:
		return a, fmt.Errorf("broker %d does not respond: %w", broker, err)
	case a.Err != "":
		return a, fmt.Errorf("broker %d: %s", broker, a.Err)
	}
	return a, nil
}

// askSelf gives up when ctx ends, as a call to another broker does, because an answer may wait for a disk.
func (s *Service) askSelf(ctx context.Context, q Question) (Answer, error) {
	done := make(chan Answer, 1)
	go func() { done <- s.Answer(ctx, q) }()
	select {
	case a := <-done:
		return a, nil
	case <-ctx.Done():
		return Answer{}, ctx.Err()
	}
}

// reports are the answers of all brokers. Only the word of a partition's leader in its epoch is among them.
type reports struct {
	mirrors          map[metadata.PartitionID]replication.Shadow
	standbyShards    map[metadata.PartitionID]Sleeper
	bytesPerSecond   int64
	findings         Findings
	silent           []error
	forwarding       forwardingReport
	firstCopySeconds int64
	// unverified is any broker's Answer.Unverified, and slowToVerify one that has lasted.
	unverified, slowToVerify string
}

// gather asks all brokers that are up, once they have applied an image.
func (s *Service) gather(ctx context.Context, img *metadata.Image, withStandbyShards bool) *reports {
	r := &reports{mirrors: map[metadata.PartitionID]replication.Shadow{}, standbyShards: map[metadata.PartitionID]Sleeper{}}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, b := range img.Brokers() {
		if b.Fenced {
			continue
		}
		asking.Go(func() {
			a, err := s.ask(ctx, b.ID, Question{Revision: img.ChangedAt(), Sleepers: withStandbyShards})
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				r.silent = append(r.silent, err)
				return
			}
			r.add(img, b.ID, &a)
		})
	}
	asking.Wait()
	return r
}

func (r *reports) add(img *metadata.Image, broker int32, a *Answer) {
	r.bytesPerSecond += a.BytesPerSecond
	r.forwarding.add(a.Forwarding)
	r.firstCopySeconds = slowerOf(r.firstCopySeconds, a.FirstCopySeconds)
	if r.unverified = cmp.Or(r.unverified, a.Unverified); a.SlowToVerify {
		r.slowToVerify = a.Unverified
	}
	if a.Findings != nil && broker == linkCoordinatorID(img) {
		r.findings = *a.Findings
	}
	for _, s := range a.Shadows {
		if leader, epoch := img.TopicByID(s.Topic).LeaderOf(s.Partition); leader == broker && epoch == s.LeaderEpoch {
			r.mirrors[s.PartitionID] = s
		}
	}
	for _, s := range a.Sleepers {
		t := img.Topic(s.Topic)
		if leader, _ := t.LeaderOf(s.Partition); leader == broker {
			r.standbyShards[metadata.PartitionID{Topic: t.ID, Partition: s.Partition}] = s
		}
	}
}
