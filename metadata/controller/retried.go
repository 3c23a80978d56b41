package controller

import (
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
)

// An attempt whose outcome is unknown may have been carried out, and other requests may have followed it. Two rules keep
// the next attempt from doing harm or inventing a result. Both use first, the image from before the first attempt.
//
//   - The next attempt neither deletes another topic nor brings back a topic id (operation.again).
//   - The controller decides the next attempt like a first one. An error such as "not found" then becomes a success only if
//     the request had something to do on first, and that has been done (operation.recognize).
//
// The node that repeats the request applies the rules.

// same is for an operation that can be sent again as it is: its decision is idempotent, or notices an earlier attempt by itself.
func same[A, R any](*operation[A, R]) {}

// removal is for an operation that removes things, and fails with one of notFound for a thing that does not exist.
// The decision must be safe to make on any goroutine.
func removal[A, R any](notFound ...error) func(*operation[A, R]) {
	return func(op *operation[A, R]) { op.removes(notFound...) }
}

func (op *operation[A, R]) removes(notFound ...error) {
	op.recognize = func(first, _ *metadata.Image, results []R) {
		expected, _ := op.decide(state{op.c, first, false}, op.args)
		if len(expected) != len(results) {
			return
		}
		for i := range results {
			if rpc.AllAre(*op.fault(&results[i]), notFound...) && *op.fault(&expected[i]) == nil {
				results[i] = expected[i]
			}
		}
	}
}

type (
	topicCreation = operation[createTopicsArgs, metadata.TopicResult]
	topicDeletion = operation[[]metadata.TopicRef, metadata.TopicResult]
)

// createWithNewIDs creates topics with ids that no other attempt uses, because a topic of an earlier attempt may have been
// deleted since.
func createWithNewIDs(op *topicCreation) {
	a, used := &op.args, op.args.usedIDs
	if used == nil {
		return // the request is from another node, which has chosen the ids
	}
	a.Topics = slices.Clone(a.Topics)
	for i := range a.Topics {
		a.Topics[i].ID = newID()
		used[a.Topics[i].ID] = true
	}
	op.again = func(*metadata.Image) topicCreation { return op.with(op.c, op.args) }
	op.recognize = func(_, now *metadata.Image, results []metadata.TopicResult) {
		for i, r := range results {
			if t := now.Topic(r.Name); errors.Is(r.Err, kerr.TopicAlreadyExists) && t != nil && used[t.ID] {
				results[i] = metadata.TopicResult{
					Name: t.Name, ID: t.ID, Configs: t.Configs,
					Partitions: int32(len(t.Partitions)), ReplicationFactor: int16(len(t.Partitions[0].Replicas)),
				}
			}
		}
	}
}

// deleteByNameFor is shorter than an operator needs to give up on a request, and to delete and create the topic through another broker.
// The first attempt goes by name because this node may not have heard of the topic yet.
const deleteByNameFor = 2 * time.Second

// deleteByIDs repeats the deletion byName for the topics that had these names on first.
func deleteByIDs(byName topicDeletion, first *metadata.Image) topicDeletion {
	refs := slices.Clone(byName.args)
	ids, names := map[string]metadata.ID{}, map[metadata.ID]string{}
	for i, ref := range refs {
		if ref.Name == "" || ref.ID != (metadata.ID{}) {
			continue
		}
		if t := first.Topic(ref.Name); t != nil {
			ids[ref.Name] = t.ID
		} else if _, ok := ids[ref.Name]; !ok {
			ids[ref.Name] = newID() // matches no topic, and keeps the place of the result
		}
		refs[i], names[ids[ref.Name]] = metadata.TopicRef{ID: ids[ref.Name]}, ref.Name
	}
	op := byName.with(byName.c, refs)
	op.again, op.byNameFor = nil, 0
	op.recognize = func(earlier, now *metadata.Image, results []metadata.TopicResult) {
		for i, r := range results {
			name, named := names[r.ID]
			switch {
			case !named || !errors.Is(r.Err, kerr.UnknownTopicID):
			case now.Topic(name) != nil: // this topic was created after the request, or first was out of date
				results[i] = metadata.TopicResult{Name: name, Err: kerr.RequestTimedOut, Message: "The controller's response was lost, and a topic of this name has been created meanwhile."}
			default:
				results[i] = metadata.TopicResult{Name: name, Err: kerr.UnknownTopicOrPartition}
			}
		}
		byName.recognize(earlier, now, results)
	}
	return op
}

// recognize accepts the topics that have grown to the requested number of partitions.
func (a createPartitionsArgs) recognize(first, now *metadata.Image, results []metadata.TopicResult) {
	counts := make(map[string]int32, len(a.Topics))
	for _, t := range a.Topics {
		counts[t.Topic] = t.Count
	}
	for i, r := range results {
		was, is, count := first.Topic(r.Name), now.Topic(r.Name), counts[r.Name]
		if errors.Is(r.Err, kerr.InvalidPartitions) && was != nil && is != nil && was.ID == is.ID &&
			len(was.Partitions) < int(count) && len(is.Partitions) == int(count) {
			results[i] = metadata.TopicResult{Name: r.Name, ID: is.ID, Partitions: count}
		}
	}
}

// recognizeCancellations accepts the partitions that are back on the replicas from before their reassignment. A reassignment
// that has completed instead was not cancelled.
func recognizeCancellations(first, now *metadata.Image, results []metadata.PartitionResult) {
	for i, r := range results {
		was, is := first.Topic(r.Topic), now.Topic(r.Topic)
		if !errors.Is(r.Err, kerr.NoReassignmentInProgress) || was == nil || is == nil || was.ID != is.ID || int(r.Partition) >= len(was.Partitions) {
			continue
		}
		p := was.Partitions[r.Partition]
		original := slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return slices.Contains(p.Adding, id) })
		slices.Sort(original)
		if p.Reassigning() && slices.Equal(original, slices.Sorted(slices.Values(is.Partitions[r.Partition].Replicas))) {
			results[i] = metadata.PartitionResult{Topic: r.Topic, Partition: r.Partition}
		}
	}
}
