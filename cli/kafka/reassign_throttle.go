package kafka

import (
	"context"
	"fmt"
	"maps"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/internal/text"
)

const (
	leaderRateKey       = "leader.replication.throttled.rate"
	followerRateKey     = "follower.replication.throttled.rate"
	dirRateKey          = "replica.alter.log.dirs.io.max.bytes.per.second"
	leaderReplicasKey   = "leader.replication.throttled.replicas"
	followerReplicasKey = "follower.replication.throttled.replicas"
)

// throttle sets the limits that the options ask for.
func (r *reassigner) throttle(ctx context.Context, before replicaLists, moving reassignments) error {
	if r.brokerRate >= 0 || r.dirRate >= 0 {
		fmt.Fprintln(r.Out, "Warning: You must run --verify periodically, until the reassignment completes, to ensure the throttle is removed.")
	}
	if r.brokerRate >= 0 {
		if err := r.throttleBrokers(ctx, before, moving); err != nil {
			return err
		}
		fmt.Fprintf(r.Out, "The inter-broker throttle limit was set to %d B/s\n", r.brokerRate)
	}
	if r.dirRate >= 0 {
		if err := r.configure(ctx, brokerChanges(r.plan.dirs.brokers(), map[string]*string{dirRateKey: new(fmt.Sprint(r.dirRate))})); err != nil {
			return err
		}
		fmt.Fprintf(r.Out, "The replica-alter-dir throttle limit was set to %d B/s\n", r.dirRate)
	}
	return nil
}

// throttleBrokers limits the replicas that have the records as leaders, and the new ones as
// followers. A topic's lists are replaced whole, so they include the moves that are under way.
func (r *reassigner) throttleBrokers(ctx context.Context, before replicaLists, moving reassignments) error {
	senders, receivers := maps.Clone(before), replicaLists{}
	for tp, m := range moving {
		senders[tp], receivers[tp] = without(m.Replicas, m.AddingReplicas), m.AddingReplicas
	}
	for tp, ids := range r.plan.replicas {
		receivers[tp] = without(ids, senders[tp])
	}
	live, err := liveBrokers(ctx, r.cluster)
	if err != nil {
		return err
	}
	// A dead broker sends nothing, and cannot be asked to change its settings.
	brokers, rate := distinct(append(senders.brokers(), receivers.brokers()...)), fmt.Sprint(r.brokerRate)
	changes := brokerChanges(without(brokers, without(brokers, live)), map[string]*string{leaderRateKey: &rate, followerRateKey: &rate})
	for topic, ids := range byTopic(partitionsIn(senders)) {
		changes = append(changes, configChange(kmsg.ConfigResourceTypeTopic, topic, map[string]*string{
			leaderReplicasKey: new(senders.throttled(topic, ids)), followerReplicasKey: new(receivers.throttled(topic, ids)),
		}))
	}
	return r.configure(ctx, changes)
}

// throttled lists replicas as partition:broker.
func (l replicaLists) throttled(topic string, partitions []int32) string {
	var pairs []string
	for _, p := range partitions {
		for _, broker := range l[topicPartition(topic, p)] {
			pairs = append(pairs, fmt.Sprintf("%d:%d", p, broker))
		}
	}
	return strings.Join(distinct(pairs), ",")
}

// unthrottle removes the limits from all brokers and from the plan's topics.
func (r *reassigner) unthrottle(ctx context.Context) error {
	if r.has("preserve-throttles") {
		return nil
	}
	var changes []requests.Alteration
	if r.has("bootstrap-controller") {
		fmt.Fprintln(r.Err, "Warning: broker-level throttles stay, because only brokers clear them. Run --verify with --bootstrap-server.")
	} else {
		live, err := liveBrokers(ctx, r.cluster)
		if err != nil {
			return err
		}
		brokers := distinct(append(r.plan.replicas.brokers(), live...))
		fmt.Fprintf(r.Out, "Clearing broker-level throttles on %s %s\n", text.Plural(len(brokers), "broker"), text.Join(brokers, ","))
		if dead := without(brokers, live); len(dead) > 0 {
			r.complain("Throttles stay on %s %s: not running.", text.Plural(len(dead), "broker"), text.Join(dead, ","))
		}
		changes = brokerChanges(live, map[string]*string{leaderRateKey: nil, followerRateKey: nil, dirRateKey: nil})
	}
	topics := topicsOf(partitionsIn(r.plan.replicas))
	fmt.Fprintf(r.Out, "Clearing topic-level throttles on %s %s\n", text.Plural(len(topics), "topic"), strings.Join(topics, ","))
	for _, topic := range topics {
		changes = append(changes, configChange(kmsg.ConfigResourceTypeTopic, topic, map[string]*string{leaderReplicasKey: nil, followerReplicasKey: nil}))
	}
	return r.configure(ctx, changes)
}

func brokerChanges(brokers []int32, values map[string]*string) (out []requests.Alteration) {
	for _, id := range brokers {
		out = append(out, configChange(kmsg.ConfigResourceTypeBroker, fmt.Sprint(id), values))
	}
	return out
}

// configChange sets keys, and deletes those whose value is nil.
func configChange(kind kmsg.ConfigResourceType, name string, values map[string]*string) requests.Alteration {
	change := requests.Alteration{ResourceType: kind, ResourceName: name}
	for key, value := range values {
		change.Configs = append(change.Configs, requests.Set(key, value))
	}
	return change
}

func (r *reassigner) configure(ctx context.Context, changes []requests.Alteration) error {
	if len(changes) == 0 {
		return nil
	}
	return requests.FirstError(requests.AlterSettings(ctx, r.controlPlane(r.cluster), false, changes...))
}
