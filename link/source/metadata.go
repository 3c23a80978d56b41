package source

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/internal/tagged"
	"github.com/gregor-broker/gregor/metadata"
)

// maxBrokers bounds the brokers of a source: some questions take a connection to each.
const maxBrokers = 4096

// described is one broker's answer to Metadata.
type described struct {
	cluster string
	brokers map[int32]string
	topics  []describedTopic
}

type describedTopic struct {
	*Topic
	err error
	// operations has a bit for each operation that the client may perform, if the request asked for them.
	operations int32
}

// metadata asks for topics, and for all if there is nil. It never creates one.
func (c *conn) metadata(ctx context.Context, topics []kmsg.MetadataRequestTopic) (*described, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics, req.AllowAutoTopicCreation = topics, false
	if topics == nil { // the response becomes the View
		req.UnknownTags.Set(tagged.Predecessor, nil)
	}
	return c.askMetadata(ctx, req)
}

func (c *conn) askMetadata(ctx context.Context, req *kmsg.MetadataRequest) (*described, error) {
	resp, err := ask[*kmsg.MetadataResponse](ctx, c, req)
	if err != nil {
		return nil, err
	}
	m := &described{cluster: orEmpty(resp.ClusterID), brokers: map[int32]string{}}
	for _, b := range resp.Brokers {
		if m.brokers[b.NodeID] = hostPort(b.Host, b.Port); b.NodeID < 0 || len(m.brokers) > maxBrokers {
			return nil, malformed(resp, "too many brokers, or a negative id")
		}
	}
	for i := range resp.Topics {
		m.topics = append(m.topics, topicOf(&resp.Topics[i]))
	}
	return m, nil
}

func topicOf(said *kmsg.MetadataResponseTopic) describedTopic {
	t := describedTopic{
		Topic: &Topic{Name: orEmpty(said.Topic), ID: said.TopicID, Partitions: make([]Partition, len(said.Partitions))},
		err:   kerr.ErrorForCode(said.ErrorCode), operations: said.AuthorizedOperations,
	}
	if id, _ := tagged.Value(&said.UnknownTags, tagged.Predecessor); len(id) == len(t.Predecessor) {
		t.Predecessor = metadata.ID(id)
	}
	seen := make([]bool, len(t.Partitions))
	for _, p := range said.Partitions { // a partition's error says no more than its leader does
		if p.Partition < 0 || int(p.Partition) >= len(seen) || seen[p.Partition] {
			t.err = kerr.LeaderNotAvailable // a broker with ZooKeeper learns of partitions one by one
			continue
		}
		t.Partitions[p.Partition] = Partition{Leader: max(p.Leader, noLeader), LeaderEpoch: max(p.LeaderEpoch, -1), Replicas: len(p.Replicas)}
		seen[p.Partition] = true
	}
	return t
}

// lookUp asks one broker for topics by id. It returns what it says of each: nil for those that it has.
func (c *conn) lookUp(ctx context.Context, ids []metadata.ID) (map[metadata.ID]error, error) {
	topics := make([]kmsg.MetadataRequestTopic, len(ids))
	for i, id := range ids {
		topics[i] = kmsg.MetadataRequestTopic{TopicID: id}
	}
	m, err := c.metadata(ctx, topics)
	if err != nil {
		return nil, err
	}
	said := make(map[metadata.ID]error, len(ids))
	for _, id := range ids {
		said[id] = errLeftOut
	}
	for _, t := range m.topics {
		said[t.ID] = t.err
	}
	return said, nil
}

// Hidden returns those of the names for which the source does not say whether there is such a topic.
func (s *Source) Hidden(ctx context.Context, names []string) ([]string, error) {
	topics := make([]kmsg.MetadataRequestTopic, len(names))
	for i := range names {
		topics[i].Topic = &names[i]
	}
	m, err := askAny(ctx, s, func(ctx context.Context, c *conn) (*described, error) { return c.metadata(ctx, topics) })
	if err != nil {
		return nil, err
	}
	hidden := map[string]bool{}
	for _, t := range m.topics {
		hidden[t.Name] = errors.Is(t.err, kerr.TopicAuthorizationFailed)
	}
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !hidden[name] }), nil
}

var errLeftOut = errors.New("the source left it out of its answer")

// Deleted returns those of the given topics that every responding broker reports as nonexistent.
// A topic that the client has no permission to see is not included. Deleted fails if no broker responds.
func (s *Source) Deleted(ctx context.Context, ids []metadata.ID) ([]metadata.ID, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	v, err := s.known(ctx)
	if err != nil {
		return nil, err
	}
	// A broker that is cut off must not use up the caller's time, since the others' answers count.
	asking, cancel := context.WithTimeout(ctx, connectTime)
	defer cancel()
	said := make([]map[metadata.ID]error, len(v.Brokers))
	errs := s.askEach(asking, v.Brokers, func(ctx context.Context, i int, c *conn) (err error) {
		said[i], err = c.lookUp(ctx, ids)
		return err
	})
	if !slices.Contains(errs, nil) {
		return nil, summary(errs)
	}
	if err := ctx.Err(); err != nil {
		return nil, err // those that were not waited for may know better
	}
	return slices.DeleteFunc(slices.Clone(ids), func(id metadata.ID) bool {
		return slices.ContainsFunc(said, func(of map[metadata.ID]error) bool {
			return of != nil && !errors.Is(of[id], kerr.UnknownTopicID)
		})
	}), nil
}
