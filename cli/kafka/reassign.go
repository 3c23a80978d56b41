package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/text"
)

var reassignTool = tool{
	name:  "kafka-reassign-partitions",
	does:  "Move replicas between brokers and log directories",
	about: "This tool helps to move topic partitions between replicas.",
	options: []option{
		serverOption,
		controllerOption,
		configOption,
		{name: "generate", about: "Propose a plan that spreads topics over brokers. Nothing moves."},
		{name: "execute", about: "Start the moves of a plan."},
		{name: "verify", about: "Show how far a plan is, and remove the throttles when nothing moves any more."},
		{name: "cancel", about: "Stop the moves of a plan."},
		{name: "list", about: "List the partitions that are moving."},
		{name: "reassignment-json-file", value: "file", about: `The plan: {"partitions": [{"topic": "orders", "partition": 0, "replicas": [1,2], "log_dirs": ["any","/disk2"]}]}. log_dirs may be missing.`},
		{name: "topics-to-move-json-file", value: "file", about: `The topics for --generate: {"topics": [{"topic": "orders"}]}`},
		{name: "broker-list", value: "id,...", about: "The brokers for --generate."},
		{name: "disable-rack-aware", about: "Propose a plan without regard to racks."},
		{name: "throttle", value: "bytes/s", initial: "-1", about: "How fast replicas move between brokers. Run again with --additional to change it."},
		{name: "replica-alter-log-dirs-throttle", value: "bytes/s", initial: "-1", about: "How fast replicas move between log directories."},
		{name: "timeout", value: "ms", initial: "10000", about: "How long to wait until moves between log directories can start."},
		{name: "additional", about: "Start although other partitions are moving."},
		{name: "preserve-throttles", about: "Leave the throttles as they are."},
		{name: "disallow-replication-factor-change", about: "Reject a plan that changes a replication factor."},
	},
	run:    runReassign,
	failed: reassignFailed,
}

// reassignAction is one thing that the tool does, with the options that it needs and takes.
type reassignAction struct {
	name         string
	needs, takes []string
	run          func(*reassigner, context.Context) error
}

var reassignActions = []reassignAction{
	{"generate", []string{"topics-to-move-json-file", "broker-list"}, []string{"disable-rack-aware"}, (*reassigner).generate},
	{"execute", []string{"reassignment-json-file"}, []string{"additional", "throttle", "replica-alter-log-dirs-throttle", "timeout", "disallow-replication-factor-change"}, (*reassigner).execute},
	{"verify", []string{"reassignment-json-file"}, []string{"preserve-throttles"}, (*reassigner).verify},
	{"cancel", []string{"reassignment-json-file"}, []string{"bootstrap-controller", "preserve-throttles", "timeout"}, (*reassigner).cancel},
	{"list", nil, []string{"bootstrap-controller"}, (*reassigner).list},
}

// reassigner is one call of the tool.
type reassigner struct {
	*call
	cluster *cli.Admin
	plan    placement
	// The rates are negative where nothing is throttled.
	brokerRate, dirRate int64
	timeout             time.Duration
}

func reassignFailed(c *call, err error) int {
	err = executionFailed(err)
	fmt.Fprintf(c.Out, "Error: %s\n%s\n\n", message(err), thrown(err))
	return 1
}

// fail ends the tool with a message on the standard output, where Kafka's tool prints it.
func (r *reassigner) fail(format string, args ...any) error {
	fmt.Fprintf(r.Out, format+"\n", args...)
	return status(1)
}

func (c *call) reassignAction() (*reassignAction, error) {
	chosen := slices.DeleteFunc(slices.Clone(reassignActions), func(a reassignAction) bool { return !c.has(a.name) })
	switch {
	case len(chosen) != 1:
		return nil, misused("Command must include exactly one action: --generate, --execute, --verify, --cancel, --list")
	case c.given(oneServer...) == 2:
		return nil, misused("Please don't specify both --bootstrap-server and --bootstrap-controller")
	case c.given(oneServer...) == 0:
		return nil, misused("Please specify either --bootstrap-server or --bootstrap-controller")
	}
	action := &chosen[0]
	allowed := slices.Concat(action.needs, action.takes, []string{action.name, "bootstrap-server", "command-config"})
	err := c.required(action.needs...)
	for _, name := range c.order {
		if !slices.Contains(allowed, name) {
			err = cmp.Or(err, misused(`Option "[%s]" can't be used with action "[%s]"`, name, action.name))
		}
	}
	return action, err
}

func runReassign(ctx context.Context, c *call) error {
	action, err := c.reassignAction()
	if err != nil {
		return err
	}
	a := c.arguments()
	r := &reassigner{call: c, brokerRate: a.int64("throttle"), dirRate: a.int64("replica-alter-log-dirs-throttle"), timeout: a.millis("timeout")}
	if c.has("reassignment-json-file") {
		r.plan, err = readPlacement(a.file("reassignment-json-file"))
	}
	if err := cmp.Or(a.err, err); err != nil {
		return err
	}
	var wait time.Duration
	if c.has("timeout") {
		wait = r.timeout + time.Minute
	}
	admin, end, err := c.admin(ctx, wait)
	if err != nil {
		return err
	}
	defer end()
	r.cluster = admin
	return action.run(r, ctx)
}

// reassignments are the partitions that move between brokers now.
type reassignments map[cli.TopicPartition]kmsg.ListPartitionReassignmentsResponseTopicPartition

func (r *reassigner) ongoing(ctx context.Context) (reassignments, error) {
	resp, err := kmsg.NewPtrListPartitionReassignmentsRequest().RequestWith(ctx, r.controlPlane(r.cluster))
	if err != nil {
		return nil, err
	}
	out := reassignments{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			out[topicPartition(t.Topic, p.Partition)] = p
		}
	}
	return out, cli.Refusal(resp.ErrorCode, resp.ErrorMessage)
}

// replicasOf are the replicas of all partitions of some topics. Topics that do not exist are left out.
func (r *reassigner) replicasOf(ctx context.Context, topics []string) (replicaLists, error) {
	out := replicaLists{}
	if len(topics) == 0 {
		return out, nil
	}
	found, err := r.cluster.ListTopicsWithInternal(ctx, topics...)
	for _, t := range found {
		if !errors.Is(t.Err, kerr.UnknownTopicOrPartition) {
			err = cmp.Or(err, t.Err)
		}
		for _, p := range t.Partitions {
			out[topicPartition(t.Topic, p.Partition)] = p.Replicas
		}
	}
	return out, cli.Refused(err)
}

// existingReplicas is replicasOf for topics that have to exist.
func (r *reassigner) existingReplicas(ctx context.Context, topics []string) (replicaLists, error) {
	found, err := r.replicasOf(ctx, topics)
	for _, topic := range topics {
		if err == nil && found[topicPartition(topic, 0)] == nil {
			err = cli.WithMessage(kerr.UnknownTopicOrPartition, "Topic "+topic+" not found.")
		}
	}
	return found, err
}

func (r *reassigner) list(ctx context.Context) error {
	moving, err := r.ongoing(ctx)
	if err != nil {
		return err
	}
	if len(moving) == 0 {
		fmt.Fprintln(r.Out, "No partition reassignments found.")
		return nil
	}
	part := func(name string, ids []int32) string {
		if len(ids) == 0 {
			return ""
		}
		return " " + name + ": " + text.Join(ids, ",") + "."
	}
	fmt.Fprintln(r.Out, "Current partition reassignments:")
	for _, tp := range partitionsIn(moving) {
		m := moving[tp]
		fmt.Fprintf(r.Out, "%s:%s%s%s\n", tp, part("replicas", m.Replicas), part("adding", m.AddingReplicas), part("removing", m.RemovingReplicas))
	}
	return nil
}

func (r *reassigner) execute(ctx context.Context) error {
	if len(r.plan.replicas) == 0 {
		return commandFailed("Partition reassignment list cannot be empty")
	}
	if err := r.requireVersion(ctx, r.cluster, "disallow-replication-factor-change", kmsg.AlterPartitionAssignments, 1); err != nil {
		return err
	}
	moving, err := r.ongoing(ctx)
	if err != nil {
		return err
	}
	if len(moving) > 0 && !r.has("additional") {
		return r.fail("Cannot execute because there is an existing partition assignment.  Use --additional to override this and create a new partition assignment in addition to the existing one. The --additional flag can also be used to change the throttle by resubmitting the current reassignment.")
	}
	before, err := r.rollback(ctx)
	if err != nil {
		return err
	}
	fmt.Fprint(r.Out, "Current partition replica assignment\n\n")
	if err := before.print(r.Out); err != nil {
		return err
	}
	fmt.Fprint(r.Out, "\nSave this to use as the --reassignment-json-file option during rollback\n")
	if err := r.throttle(ctx, before.replicas, moving); err != nil {
		return err
	}
	if rejected, err := r.alter(ctx, r.plan.replicas); err != nil {
		return err
	} else if len(rejected) > 0 {
		return r.fail("Error reassigning partition(s):\n%s", strings.Join(rejected, "\n"))
	}
	fmt.Fprintf(r.Out, "Successfully started partition %s for %s\n", text.Plural(len(r.plan.replicas), "reassignment"), text.Join(partitionsIn(r.plan.replicas), ","))
	return r.moveDirs(ctx, r.plan.dirs)
}

// rollback checks that the plan's brokers and partitions exist, and returns the plan that undoes it.
func (r *reassigner) rollback(ctx context.Context) (before placement, _ error) {
	live, err := liveBrokers(ctx, r.cluster)
	if err != nil {
		return before, err
	}
	if unknown := without(r.plan.replicas.brokers(), live); len(unknown) > 0 {
		return before, commandFailed("Unknown broker id %d", unknown[0])
	}
	planned := partitionsIn(r.plan.replicas)
	if before.replicas, err = r.existingReplicas(ctx, topicsOf(planned)); err != nil {
		return before, err
	}
	if unknown := slices.DeleteFunc(planned, func(tp cli.TopicPartition) bool { return before.replicas[tp] != nil }); len(unknown) > 0 {
		return before, cli.WithMessage(kerr.UnknownTopicOrPartition, "Unable to find partition: "+text.Join(unknown, ", "))
	}
	maps.DeleteFunc(before.replicas, func(tp cli.TopicPartition, _ []int32) bool { return r.plan.replicas[tp] == nil })
	before.dirs = r.currentDirs(ctx, live, before.replicas)
	return before, nil
}

// alter sets the replicas of partitions; nil cancels a move. It returns a line for each refusal.
func (r *reassigner) alter(ctx context.Context, targets replicaLists) (rejected []string, _ error) {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.AllowReplicationFactorChange = !r.has("disallow-replication-factor-change")
	for topic, ids := range byTopic(partitionsIn(targets)) {
		t := kmsg.AlterPartitionAssignmentsRequestTopic{Topic: topic}
		for _, id := range ids {
			t.Partitions = append(t.Partitions, kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: id, Replicas: targets[topicPartition(topic, id)]})
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, r.controlPlane(r.cluster))
	if err != nil {
		return nil, err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err := cli.Refusal(p.ErrorCode, p.ErrorMessage); err != nil {
				rejected = append(rejected, fmt.Sprintf("%s-%d: %s", t.Topic, p.Partition, err))
			}
		}
	}
	return distinct(rejected), cli.Refusal(resp.ErrorCode, resp.ErrorMessage)
}

func (r *reassigner) verify(ctx context.Context) error {
	moving, err := r.ongoing(ctx)
	if err != nil {
		return err
	}
	planned := partitionsIn(r.plan.replicas)
	now, err := r.replicasOf(ctx, topicsOf(planned))
	if err != nil {
		return err
	}
	fmt.Fprintln(r.Out, "Status of partition reassignment:")
	for _, tp := range planned {
		switch _, moves := moving[tp]; {
		case moves:
			fmt.Fprintf(r.Out, "Reassignment of partition %s is still in progress.\n", tp)
		case slices.Equal(now[tp], r.plan.replicas[tp]):
			fmt.Fprintf(r.Out, "Reassignment of partition %s is completed.\n", tp)
		default:
			fmt.Fprintf(r.Out, "There is no active reassignment of partition %s, but replica set is %s rather than %s.\n", tp, text.Join(now[tp], ","), text.Join(r.plan.replicas[tp], ","))
		}
	}
	// The rates of brokers hold for the moves of other plans, too.
	if complete := r.verifyDirs(ctx); !complete || len(moving) > 0 {
		return nil
	}
	return r.unthrottle(ctx)
}

func (r *reassigner) cancel(ctx context.Context) error {
	moving, err := r.ongoing(ctx)
	if err != nil {
		return err
	}
	stopped := replicaLists{}
	for tp := range moving {
		if r.plan.replicas[tp] != nil {
			stopped[tp] = nil
		}
	}
	if len(stopped) == 0 {
		fmt.Fprintln(r.Out, "None of the specified partition reassignments are active.")
	} else {
		rejected, err := r.alter(ctx, stopped)
		if err != nil {
			return err
		}
		if len(rejected) > 0 {
			return r.fail("Error cancelling partition %s for:\n%s", text.Plural(len(rejected), "reassignment"), strings.Join(rejected, "\n"))
		}
		fmt.Fprintf(r.Out, "Successfully cancelled partition %s for: %s\n", text.Plural(len(stopped), "reassignment"), text.Join(partitionsIn(stopped), ","))
	}
	if err := r.cancelDirs(ctx); err != nil {
		return err
	}
	return r.unthrottle(ctx)
}
