package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/compat-tests/failover/internal/score"
	"github.com/gregor-broker/gregor/compat-tests/harness"
)

const (
	// patience is how long clients may take to work again once all replicas are in sync. Java and librdkafka give up a call after 60 s.
	patience = 80 * time.Second
	// aftermath is how long clients are watched once they work. A consumer learns of a rebalance with its next heartbeat.
	aftermath = 3 * time.Second
)

// dayTrial is one day on one cluster, with topics and clients of its own.
type dayTrial struct {
	*cluster
	board *board
	day   day
	// victim leads a partition of each topic, and coordinates all groups and transactions.
	victim int32
	// The producers write to one topic. The consumers read another, so that their pauses do not depend on a producer's library.
	produced, consumed string
	stopFeed           func()
	// fleet has a client for each of the board's columns.
	fleet       *fleet
	recreated   time.Time
	firstEpochs int
	pressure    score.Pressure
}

func (t *dayTrial) copied() string   { return t.consumed + "-copy" }
func (t *dayTrial) topics() []string { return []string{t.produced, t.consumed, t.copied()} }

func (t *dayTrial) run(ctx context.Context) (row score.Row, err error) {
	t.fleet, t.stopFeed = t.newFleet(t.ids()), func() {}
	if t.board.jvm != nil {
		t.fleet.probes["java"] = sharedJVM{t.board.jvm}
	}
	defer func() {
		t.stopFeed()
		err = errors.Join(err, t.fleet.close())
	}()
	if err := t.do(ctx, slices.Concat([]step{chooseVictim, createTopics, createCarelessTopic, electPreferred, startClients}, t.day.steps, []step{awaitFullISRs})...); err != nil {
		return row, err
	}
	row = score.Row{Day: t.day.name, Broker: t.Nodes[0].Name, Promise: t.day.promise, Pressure: t.pressure}
	if row.Cells, err = t.watchRecovery(ctx); err != nil {
		return row, err
	}
	epochs, err := t.sumOfEpochs(ctx)
	row.Epochs = epochs - t.firstEpochs
	return row, errors.Join(err, t.saveErrors(), t.countHarm(ctx, row.Cells))
}

func chooseVictim(ctx context.Context, t *dayTrial) error {
	return poll(ctx, 100*time.Millisecond, "the controller", func(ctx context.Context) (err error) {
		if t.victim, err = t.Controller(ctx); !t.day.hitsController {
			t.victim = t.ids(t.victim)[0]
		}
		return err
	})
}

func createTopics(ctx context.Context, t *dayTrial) (err error) {
	for _, topic := range t.topics() {
		err = errors.Join(err, t.CreateTopic(ctx, harness.Topic{Name: topic, Assignment: slices.Repeat(rotations(t.ids()), voters)[:voters]}))
	}
	if idle := t.day.idlePartitions; idle > 0 {
		err = errors.Join(err, t.CreateTopic(ctx, harness.Topic{Name: "idle", Assignment: slices.Repeat(rotations(t.ids()), idle/voters)}))
	}
	return err
}

// startFeed fills the consumers' topic through the cluster's present brokers.
func (t *dayTrial) startFeed(ctx context.Context) {
	t.stopFeed()
	t.stopFeed = t.writeSteadily(ctx, t.consumed, voters, t.ids())
}

func startClients(ctx context.Context, t *dayTrial) (err error) {
	t.startFeed(ctx)
	for _, c := range t.board.columns {
		args, err := t.argumentsOf(ctx, c)
		if err != nil {
			return err
		}
		if err := t.fleet.add(ctx, c.library, c.Name, c.command, append(args, c.settings...)...); err != nil {
			return err
		}
	}
	if err := t.fleet.warmUp(ctx); err != nil {
		return err
	}
	t.firstEpochs, err = t.sumOfEpochs(ctx)
	return err
}

func (t *dayTrial) argumentsOf(ctx context.Context, c column) ([]string, error) {
	const partitions = "0,1,2"
	if c.command == "produce" {
		return []string{t.produced, partitions, fmt.Sprint(t.board.every.Milliseconds())}, nil
	}
	group, err := t.coordinatedBy(ctx, t.victim, groupCoordinator, t.consumed+"-"+c.Name)
	if err != nil || c.command == "consume" {
		return []string{t.consumed, partitions, group}, err
	}
	id, err := t.coordinatedBy(ctx, t.victim, transactionCoordinator, group)
	return []string{t.consumed, partitions, group, "transactional.id=" + id}, err
}

func (t *dayTrial) sumOfEpochs(ctx context.Context) (sum int, err error) {
	resp, err := t.ask(ctx, 1, metadataRequest(t.produced))
	if err != nil {
		return 0, err
	}
	for _, p := range resp.(*kmsg.MetadataResponse).Topics[0].Partitions {
		if p.Partition < voters { // added partitions have no first epoch to compare with
			sum += int(p.LeaderEpoch)
		}
	}
	return sum, nil
}

// watchRecovery waits for the clients to work again, and returns their cells without the harm to records.
func (t *dayTrial) watchRecovery(ctx context.Context) (cells []score.Cell, err error) {
	healed := time.Now()
	mayStick := func(c client) bool { return slices.Contains(t.day.mayStick, c.kind) }
	waiting, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	_ = awaitWork(waiting, slices.DeleteFunc(slices.Clone(t.fleet.clients), mayStick), healed) // the cells say which clients are stuck
	if err := sleep(ctx, aftermath); err != nil {
		return nil, err
	}
	now := time.Now()
	if err := t.fleet.update(ctx); err != nil {
		return nil, err
	}
	for i, c := range t.fleet.clients {
		cell := score.Cell{
			Client: t.board.columns[i].Client, Pause: c.journal.LongestPause(now), Rebalances: c.journal.Rebalances,
			Notices: c.journal.Notices, Stuck: !c.journal.WorksSince(healed), MayStick: mayStick(c),
		}
		for _, count := range c.journal.Errors {
			cell.Errors += count
		}
		cells = append(cells, cell)
	}
	return cells, nil
}

// saveErrors writes the messages of the clients' errors beside the nodes' logs.
func (t *dayTrial) saveErrors() error {
	var text []byte
	for _, c := range t.fleet.clients {
		for message, count := range c.journal.Errors {
			text = fmt.Appendf(text, "%s, %d times: %s\n", c.kind, count, message)
		}
	}
	return os.WriteFile(filepath.Join(t.dir, t.day.name+"-errors.log"), text, 0o644)
}

// countHarm ends the clients, and compares their journals with the topics.
func (t *dayTrial) countHarm(ctx context.Context, cells []score.Cell) error {
	for i, c := range t.fleet.clients {
		if t.board.columns[i].command == "copy" { // an open transaction would hide the end of the topic
			if err := c.stop(ctx); err != nil {
				return err
			}
		}
	}
	if err := t.fleet.close(); err != nil {
		return err
	}
	topics := map[string]score.Topic{}
	for _, name := range t.topics() {
		topic, err := t.readAll(ctx, name, voters)
		if err != nil {
			return fmt.Errorf("reading %s: %w", name, err)
		}
		topic.Recreated = t.recreated
		topics[name] = topic
	}
	for i, c := range t.fleet.clients {
		switch t.board.columns[i].command {
		case "produce":
			cells[i].Harm = c.journal.Produced(topics[t.produced])
		case "consume":
			cells[i].Harm = c.journal.Consumed(topics[t.consumed])
		case "copy":
			cells[i].Harm = c.journal.Copied(topics[t.consumed], topics[t.copied()])
		}
	}
	return nil
}
