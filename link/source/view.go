package source

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/broker/peer"
	"github.com/gregor-broker/gregor/metadata"
)

// View is the source at one time, as far as it may be seen. It is never changed.
// A topic that it lacks need not be deleted: see Deleted.
type View struct {
	Cluster string
	// Brokers are those that are alive, by rising id.
	Brokers []int32
	Topics  map[string]*Topic
	ByID    map[metadata.ID]*Topic
}

// Topic is a topic of the source.
type Topic struct {
	Name       string
	ID         metadata.ID
	Partitions []Partition
	// Predecessor is as in metadata.Topic. Apache Kafka names none, nor does a broker of release 0.9.
	Predecessor metadata.ID
}

// Partition is a partition of the source. Leader is -1 while it has none.
type Partition struct {
	Leader, LeaderEpoch int32
	Replicas            int
}

const noLeader = -1

// missingTopic is a topic as it was when it left the View.
type missingTopic struct {
	*Topic
	since time.Time
}

// missingTime is how long the epochs of a missing topic are remembered.
const missingTime = time.Hour

// partition finds a partition. v may be nil.
func (v *View) partition(id metadata.PartitionID) (*Topic, Partition, bool) {
	if v == nil {
		return nil, Partition{}, false
	}
	t := v.ByID[id.Topic]
	if t == nil || id.Partition < 0 || int(id.Partition) >= len(t.Partitions) {
		return nil, Partition{}, false
	}
	return t, t.Partitions[id.Partition], true
}

func (v *View) put(t *Topic) { v.Topics[t.Name], v.ByID[t.ID] = t, t }

// View is what is known of the source, nil before the first Refresh.
func (s *Source) View() *View { return s.view.Load() }

// known is the View, which is asked for if there is none yet.
func (s *Source) known(ctx context.Context) (*View, error) {
	if v := s.View(); v != nil {
		return v, nil
	}
	return s.Refresh(ctx)
}

// Refresh asks for all metadata, each time beginning with another broker. Within a topic id no leader
// epoch goes back and no partition goes away, whatever a broker with stale metadata says, unless the source was restored.
func (s *Source) Refresh(ctx context.Context) (*View, error) {
	s.mu.Lock()
	turn := s.refreshes
	s.refreshes++
	s.mu.Unlock()
	m, err := askFirst(ctx, s, s.endpoints(turn), func(ctx context.Context, c *conn) (*described, error) {
		m, err := c.metadata(ctx, nil)
		switch {
		case err != nil:
			return nil, err
		case len(m.brokers) == 0:
			return nil, errors.New("the broker knows no brokers yet")
		case slices.ContainsFunc(m.topics, func(t describedTopic) bool { return t.err == nil && t.ID == metadata.ID{} }):
			return nil, ErrTooOld
		}
		return m, s.admit(m.cluster)
	})
	if err != nil {
		return nil, err
	}
	return s.merge(m, time.Now()), nil
}

// merge makes the next View of an answer. An answer that is behind in any partition only adds to what is known.
func (s *Source) merge(m *described, now time.Time) *View {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.View()
	if old == nil {
		old = &View{}
	}
	maps.DeleteFunc(s.missing, func(_ metadata.ID, t missingTopic) bool { return now.Sub(t.since) > missingTime })
	var topics []*Topic
	behind := false
	for _, t := range m.topics {
		before := old.ByID[t.ID]
		if before == nil {
			before = s.missing[t.ID].Topic
		}
		switch {
		case t.err == nil && len(t.Partitions) > 0:
			behind = catchUp(t.Topic, before) || behind
			topics = append(topics, t.Topic)
		case before != nil:
			topics = append(topics, before)
		}
	}

	v := &View{Cluster: m.cluster, Topics: make(map[string]*Topic, len(topics)), ByID: make(map[metadata.ID]*Topic, len(topics))}
	if behind {
		s.log.Debug().Msg("a broker of the source answered with stale metadata")
		v.Brokers = slices.Clone(old.Brokers)
		maps.Copy(v.Topics, old.Topics)
		maps.Copy(v.ByID, old.ByID)
	}
	for _, t := range topics {
		named, same := v.Topics[t.Name], v.ByID[t.ID]
		if _, left := s.missing[t.ID]; named == same && !(behind && left) {
			v.put(t)
			delete(s.missing, t.ID)
		}
	}
	for id, t := range old.ByID {
		if v.ByID[id] == nil {
			s.missing[id] = missingTopic{t, now}
		}
	}
	for id, address := range m.brokers {
		if !behind || !slices.Contains(old.Brokers, id) {
			s.addresses[id] = address
			v.Brokers = append(v.Brokers, id)
		}
	}
	slices.Sort(v.Brokers)
	if len(s.addresses) > 2*maxBrokers {
		v.Brokers = slices.Sorted(maps.Keys(m.brokers))
		s.addresses = m.brokers
	}
	s.view.Store(v)
	return v
}

// catchUp brings into t what was known of it before and is newer. It reports whether there was any. What was known before a restore of the
// source is not newer, because a restore may lose partitions.
func catchUp(t, before *Topic) (behind bool) {
	if before == nil || metadata.RestoredSince(before.Partitions[0].LeaderEpoch, t.Partitions[0].LeaderEpoch) {
		return false
	}
	t.Predecessor = cmp.Or(t.Predecessor, before.Predecessor) // a broker of release 0.9 may have responded. COMPAT(0.9)
	for i, p := range before.Partitions {
		switch {
		case i == len(t.Partitions):
			t.Partitions, behind = append(t.Partitions, p), true
		case t.Partitions[i].LeaderEpoch < p.LeaderEpoch:
			t.Partitions[i], behind = p, true
		}
	}
	return behind
}

// move takes the leaders that an answer to Fetch names into the View, if their addresses are known.
func (s *Source) move(moves []peer.Move) {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.View()
	v := old
	for _, m := range moves {
		t, p, ok := v.partition(m.PartitionID)
		if _, reachable := s.addresses[m.Leader]; !ok || !reachable || m.LeaderEpoch <= p.LeaderEpoch {
			continue
		}
		if metadata.RestoredSince(p.LeaderEpoch, m.LeaderEpoch) {
			continue // catchUp must see this step, with all partitions
		}
		if v == old {
			v = &View{Cluster: old.Cluster, Brokers: old.Brokers, Topics: maps.Clone(old.Topics), ByID: maps.Clone(old.ByID)}
		}
		if t == old.ByID[t.ID] {
			t = &Topic{Name: t.Name, ID: t.ID, Partitions: slices.Clone(t.Partitions), Predecessor: t.Predecessor}
			v.put(t)
		}
		t.Partitions[m.Partition] = Partition{Leader: m.Leader, LeaderEpoch: m.LeaderEpoch, Replicas: p.Replicas}
	}
	s.view.Store(v)
}
