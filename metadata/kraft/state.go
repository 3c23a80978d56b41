package kraft

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

// Position is how far a log goes. Of two logs of one cluster the later one has all that the other one has and that a majority
// agreed on: this is Raft's rule for who may lead.
type Position struct {
	// Epoch is the leader epoch of the last record, End the offset after it.
	Epoch int32
	End   int64
}

// Before says whether a log that ends here lacks what one that ends at o may have.
func (p Position) Before(o Position) bool {
	return p.Epoch < o.Epoch || p.Epoch == o.Epoch && p.End < o.End
}

// Topic is a topic with its partitions by number.
type Topic struct {
	Name       string
	ID         metadata.ID
	Partitions map[int32]*metadata.Partition
}

// Broker is a registered broker.
type Broker struct {
	ID        int32
	Epoch     int64
	Rack      string
	Endpoints []metadata.Endpoint
}

// State is what the records say so far. Begin with NewState.
type State struct {
	Position Position
	Topics   map[metadata.ID]*Topic
	Configs  map[metadata.ConfigResource]map[string]string
	Features map[string]int16
	Brokers  map[int32]Broker
	Quotas   map[metadata.QuotaEntity]map[string]float64
	Scram    map[metadata.ScramID]metadata.ScramCredential
	ACLs     map[metadata.ID]metadata.ACL
	Tokens   map[string]*metadata.Token
	// Voters are the controllers, nil where only the configuration names them.
	Voters []int32
	// NextProducerID is the first producer id that has not been allocated.
	NextProducerID int64
	// Migration is where the cluster stands on its way from ZooKeeper.
	Migration int8

	// pending holds the records of a transaction that did not end yet, nil outside of one.
	pending [][]byte
}

// NewState is that of a cluster of which nothing was read.
func NewState() *State {
	return &State{
		Topics: map[metadata.ID]*Topic{}, Configs: map[metadata.ConfigResource]map[string]string{}, Features: map[string]int16{},
		Brokers: map[int32]Broker{}, Quotas: map[metadata.QuotaEntity]map[string]float64{},
		Scram: map[metadata.ScramID]metadata.ScramCredential{}, ACLs: map[metadata.ID]metadata.ACL{}, Tokens: map[string]*metadata.Token{},
	}
}

// Migrating says whether the cluster still has one foot in ZooKeeper. Kafka 3.4 and later releases number the two states of
// that the other way round.
func (s *State) Migrating() bool { return s.Migration == 1 || s.Migration == 2 }

var errTorn = errors.New("a metadata record ends early")

// mostUnpacked bounds what a batch may unpack to. Kafka's own bound is 8 MiB.
const mostUnpacked = 256 << 20

// Apply takes a batch in.
func (s *State) Apply(b protocol.Batch) error {
	records := b.Records(mostUnpacked)
	for rec := range records.All {
		take := s.take
		if b.IsControl() {
			take = func(value []byte) error { return s.control(rec.Key, value) }
		}
		if err := take(rec.Value); err != nil {
			return fmt.Errorf("offset %d: %w", b.BaseOffset()+int64(rec.OffsetDelta), err)
		}
	}
	if err := records.Err(); err != nil {
		return fmt.Errorf("offset %d: %w", b.BaseOffset(), err)
	}
	s.Position = Position{b.LeaderEpoch(), b.LastOffset() + 1}
	return nil
}

// take takes in what one record says, or keeps it until its transaction ends.
func (s *State) take(value []byte) error {
	r, kind, err := open(value)
	if err != nil {
		return err
	}
	switch {
	case kind == beginTransaction:
		s.pending = [][]byte{}
		return nil
	case kind == abortTransaction:
		s.pending = nil
		return nil
	case kind == endTransaction:
		records := s.pending
		s.pending = nil
		for _, value := range records {
			if err := s.take(value); err != nil {
				return err
			}
		}
		return nil
	case s.pending != nil:
		s.pending = append(s.pending, bytes.Clone(value))
		return nil
	}
	t := recordTypes[kind]
	t.read(&r, s)
	if !r.ended {
		r.SkipTags()
	}
	switch {
	case r.problem != nil:
		return fmt.Errorf("%s: %w", t.name, r.problem)
	case !r.Done():
		return fmt.Errorf("%s: %w", t.name, errTorn)
	}
	return nil
}

// votersRecord is the control record that names the controllers (KIP-853).
const votersRecord protocol.ControlType = 6

func (s *State) control(key, value []byte) error {
	kind, err := protocol.ParseControlType(key)
	if err != nil || kind != votersRecord {
		return err
	}
	w := protocol.NewWireReader(value, true)
	w.Int16() // the version, which is the only one there is
	voters := make([]int32, w.Count(4+16+1+5+1))
	for i := range voters {
		voters[i] = w.Int32()
		w.UUID()
		for range w.Count(1 + 1 + 2 + 1) { // endpoints
			w.Str("")
			w.Str("")
			w.Skip(2)
			w.SkipTags()
		}
		w.Skip(4) // versions of the protocol
		w.SkipTags()
		w.SkipTags()
	}
	w.SkipTags()
	if !w.Done() {
		return errTorn
	}
	s.Voters = voters
	return nil
}
