package main

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/compat-tests/failover/internal/careless"
	"github.com/gregor-broker/gregor/compat-tests/failover/internal/score"
	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// day is something that happens to a cluster of three nodes while clients use it.
type day struct {
	name    string
	promise score.Promise
	steps   []step
	// hitsController makes the controller the victim. Otherwise the victim is another node.
	hitsController bool
	// upgrades starts the cluster with gregor's previous release.
	upgrades bool
	// beginsAlone starts a single node in place of three.
	beginsAlone bool
	// onlyGregor marks the days whose steps Apache Kafka does not support with static voters, and those with gregor's previous release.
	onlyGregor bool
	// containerMiB is gregor's memory limit on a day with a careless application. Such a day has a cluster of its own.
	containerMiB int
	// idlePartitions is the size of one more topic. The brokers then take longer to apply new leaders, and disagree for a moment.
	idlePartitions int
	// mayStick names the clients whose libraries give up on this day, on any broker.
	mayStick []string
}

// days are the rows of the scoreboard. steps.go has the steps that several days share.
var days = []day{
	{name: "busy", promise: score.ShortPause, steps: []step{saturate(10 * time.Second)}},
	{name: "pause-broker", promise: score.ShortPause, steps: []step{pause(victim, 3*time.Second)}},
	{name: "pause-controller", promise: score.ShortPause, hitsController: true, steps: []step{pause(victim, 3*time.Second)}},
	{name: "pause-all-3s", promise: score.ShortPause, steps: []step{pause(everyNode, 3*time.Second)}},
	{name: "preferred-election", promise: score.PlannedChange, steps: slices.Repeat([]step{
		reassign(2, 3, 1), electPreferred, wait(time.Second), reassign(1, 2, 3), electPreferred, wait(time.Second),
	}, 3)},
	{name: "rolling-restart", promise: score.PlannedChange, steps: []step{rollingRestart, electPreferred}},
	{name: "rolling-restart-600", promise: score.PlannedChange, idlePartitions: 600, steps: []step{rollingRestart, electPreferred}},
	// The nodes that stop run the previous release, so they keep only that release's promises.
	{name: "upgrade", upgrades: true, onlyGregor: true, steps: []step{installGregor, rollingRestart}},
	{name: "rollback", upgrades: true, onlyGregor: true, steps: []step{
		installGregor, rollingRestart, installPrevious, rollingRestart, installGregor, rollingRestart,
	}},
	{name: "kill-broker", steps: []step{kill(victim), wait(10 * time.Second), start(victim)}},
	{name: "kill-controller", hitsController: true, steps: []step{kill(victim), wait(10 * time.Second), start(victim)}},
	{name: "freeze", steps: []step{pause(victim, 45*time.Second)}},
	{name: "pause-all", steps: []step{pause(everyNode, 30*time.Second)}},
	{name: "stop-all", steps: []step{stop(everyNode), wait(5 * time.Second), start(everyNode)}},
	{name: "kill-all", steps: []step{kill(everyNode), wait(5 * time.Second), start(everyNode)}},
	{name: "empty-disk", steps: []step{kill(victim), wait(5 * time.Second), replaceDisk, start(victim)}},
	{name: "grow", beginsAlone: true, onlyGregor: true, hitsController: true, steps: []step{grow, reassign(1, 2, 3), electPreferred}},
	{name: "move-node", promise: score.PlannedChange, onlyGregor: true, steps: []step{
		stop(victim), moveControllers(victim), moveBroker, start(victim), awaitFullISRs, electPreferred,
	}},
	{name: "move-controllers", steps: []step{stop(everyNode), moveControllers(everyNode), start(everyNode)}},
	{name: "add-partitions", promise: score.PlannedChange, steps: []step{addPartitions, wait(2 * time.Second)}},
	// The election raises the leader epochs that clients remember. franz-go keeps the old topic id until the application purges the topic.
	{name: "recreate-topic", mayStick: []string{"franz-go", "franz-go-acks1", "franz-go-group"}, steps: []step{
		reassign(2, 3, 1), electPreferred, wait(2 * time.Second), recreateTopics,
	}},
	{name: "add-broker", promise: score.PlannedChange, steps: []step{
		addBroker, reassign(4, 2, 3), wait(time.Second), reassign(1, 4, 3), wait(time.Second), reassign(1, 2, 4),
	}},
	{name: "app-large-records", promise: score.Undisturbed, containerMiB: 512, steps: []step{endure(careless.LargeRecords)}},
	{name: "app-handshakes", promise: score.Undisturbed, containerMiB: 512, steps: []step{endure(careless.HandshakeStorm)}},
	{name: "app-slow-consumers", promise: score.Undisturbed, containerMiB: 256, steps: []step{endure(careless.SlowConsumers)}},
	{name: "app-new-producers", containerMiB: 256, steps: []step{endure(careless.NewProducers), reload}},
	{name: "app-new-groups", containerMiB: 256, steps: []step{endure(careless.NewGroups), reload}},
	{name: "app-commits", containerMiB: 256, steps: []step{endure(careless.ManyCommits), reload}},
}

func rollingRestart(ctx context.Context, t *dayTrial) error {
	for _, id := range t.ids() {
		one := func(*dayTrial) []int32 { return []int32{id} }
		if err := t.do(ctx, stop(one), start(one), awaitFullISRs, wait(2*time.Second)); err != nil {
			return err
		}
	}
	return nil
}

func installGregor(_ context.Context, t *dayTrial) error {
	for _, n := range t.Nodes {
		n.Use(t.lab.gregor)
	}
	return nil
}

func installPrevious(_ context.Context, t *dayTrial) error {
	for _, n := range t.Nodes {
		n.Use(t.board.upgradeFrom)
	}
	return nil
}

func addPartitions(ctx context.Context, t *dayTrial) (err error) {
	for _, topic := range t.topics() {
		err = errors.Join(err, t.tool(ctx, "kafka-topics", "--alter", "--topic", topic, "--partitions", 2*voters))
	}
	return err
}

func recreateTopics(ctx context.Context, t *dayTrial) (err error) {
	for _, topic := range []string{t.produced, t.consumed} {
		if err := t.tool(ctx, "kafka-topics", "--delete", "--topic", topic); err != nil {
			return err
		}
		// With default settings, a client's request for metadata may create the topic first.
		if err := t.CreateTopic(ctx, harness.Topic{Name: topic, Assignment: rotations(t.ids())}); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return err
		}
	}
	if err := t.do(ctx, wait(time.Second), awaitFullISRs); err != nil { // a broker serves the old topic until it learns of the deletion
		return err
	}
	t.recreated = time.Now()
	t.firstEpochs, err = t.sumOfEpochs(ctx)
	return err
}

func addBroker(ctx context.Context, t *dayTrial) error {
	added := t.spares[0]
	t.Nodes, t.spares = append(t.Nodes, added), t.spares[1:]
	t.startFeed(ctx)
	if err := added.Start(); err != nil {
		return err
	}
	return t.AwaitBrokers(ctx)
}
