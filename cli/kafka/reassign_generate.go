package kafka

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregor-broker/gregor/metadata"
)

// generate proposes a plan. It places replicas as the controller places those of a new topic.
func (r *reassigner) generate(ctx context.Context) error {
	topics, ids, err := r.toSpread()
	if err != nil {
		return err
	}
	now, err := r.existingReplicas(ctx, topics)
	if err != nil {
		return err
	}
	cluster, err := r.cluster.BrokerMetadata(ctx)
	if err != nil {
		return err
	}
	brokers, err := candidates(cluster.Brokers, ids, !r.has("disable-rack-aware"))
	if err != nil {
		return err
	}
	moving, err := r.ongoing(ctx)
	if err != nil {
		return err
	}
	proposed, err := propose(now, moving, brokers)
	if err != nil {
		return err
	}
	current := placement{now, r.currentDirs(ctx, cluster.Brokers.NodeIDs(), now)}
	fmt.Fprintln(r.Out, "Current partition replica assignment")
	err = current.print(r.Out)
	fmt.Fprintln(r.Out, "\nProposed partition reassignment configuration")
	return cmp.Or(err, placement{replicas: proposed}.print(r.Out))
}

// toSpread reads which topics go to which brokers.
func (r *reassigner) toSpread() (topics []string, brokers []int32, _ error) {
	a := r.arguments()
	brokers = a.ids("broker-list")
	file, err := readPartitionFile(a.file("topics-to-move-json-file"))
	if err := cmp.Or(a.err, err); err != nil {
		return nil, nil, err
	}
	for _, t := range file.Topics {
		topics = append(topics, t.Topic)
	}
	if twice := repeated(brokers); len(twice) > 0 {
		return nil, nil, commandFailed("Broker list contains duplicate entries: %s", bracketed(twice))
	}
	if twice := repeated(topics); len(twice) > 0 {
		return nil, nil, commandFailed("List of topics to reassign contains duplicate entries: %s", bracketed(twice))
	}
	return topics, brokers, nil
}

// candidates are the brokers with the given ids. Kafka's tool passes over an id that no live
// broker has, and so proposes to empty a broker that is only restarting.
func candidates(live kadm.BrokerDetails, ids []int32, byRack bool) (out []*metadata.Broker, _ error) {
	racked := 0
	for _, id := range ids {
		i := slices.IndexFunc(live, func(b kadm.BrokerDetail) bool { return b.NodeID == id })
		if i < 0 {
			return nil, commandFailed("Unknown broker id %d", id)
		}
		b := new(metadata.Broker)
		b.ID = id
		if byRack && live[i].Rack != nil {
			b.Rack = *live[i].Rack
			racked++
		}
		out = append(out, b)
	}
	if racked != 0 && racked != len(out) {
		return nil, &exception{operationFailed, "Not all brokers have rack information. Add --disable-rack-aware in command line to make replica assignment without rack information."}
	}
	return out, nil
}

// propose gives all partitions of a topic as many replicas as the one with the most has.
// Replicas that are being removed do not count.
func propose(now replicaLists, moving reassignments, brokers []*metadata.Broker) (replicaLists, error) {
	factors, counts := map[string]int{}, map[string]int{}
	for tp, ids := range now {
		factors[tp.Topic] = max(factors[tp.Topic], len(without(ids, moving[tp].RemovingReplicas)))
		counts[tp.Topic]++
	}
	out, random := replicaLists{}, rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64()))
	for topic, count := range counts {
		lists, problem := metadata.Place(brokers, count, factors[topic], random)
		if problem != "" {
			return nil, &exception{"org.apache.kafka.common.errors.InvalidReplicationFactorException", problem}
		}
		for i, ids := range lists {
			out[topicPartition(topic, int32(i))] = ids
		}
	}
	return out, nil
}
