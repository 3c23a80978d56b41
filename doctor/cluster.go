package doctor

import (
	"context"
	"fmt"
	"net"
	"slices"

	"github.com/gregor-broker/gregor/doctor/diagnosis"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/metadata"
)

func (e *exam) checkQuorum(ctx context.Context) {
	lost := e.Isolated()
	if e.Quorum != nil {
		members, err := e.Quorum.Members(ctx)
		for _, m := range members {
			if !m.Voter || m.Revision >= 0 || m.ID == e.NodeID {
				continue
			}
			e.report(diagnosis.Warning, "voter-down", "Controller %d, a voter of the quorum, does not respond at %s", m.ID, net.JoinHostPort(m.Host, fmt.Sprint(m.Port))).
				detail("The cluster needs a majority of its voters in order to elect leaders.").
				cure("Start the node. If its disk is lost, see docs/emergencies/replace-node.md")
		}
		lost = lost || err != nil // only a majority can list the members
	}
	switch {
	case lost:
		e.report(diagnosis.Error, "quorum", "Broker %d reaches no quorum of the metadata store", e.NodeID).
			detail("A majority of the controllers or etcd servers is down, or this broker is cut off. Without a quorum, no leader is elected and no topic changes.").
			cure("Start the controllers, and check the network between them. If their disks are lost, see docs/emergencies/lost-quorum.md")
		e.unchecked("The present state of brokers and partitions: the metadata of broker %d may be outdated.", e.NodeID)
	case e.img.ControllerID() < 0:
		e.report(diagnosis.Error, "quorum", "No controller is elected").cure("Start a node with the role controller. See docs/controllers.md#brokers-and-controllers")
	}
}

func (e *exam) checkBrokers(context.Context) {
	advertisers := map[string][]int32{}
	for _, b := range e.img.Brokers() {
		switch {
		case b.Fenced:
			e.report(diagnosis.Error, "broker-down", "Broker %d is down", b.ID).
				detail("%s It has %s.", e.whyFenced(b), text.Count(e.img.ReplicaCount(b.ID), "replica")).
				cure("Read the end of its log, and start the broker. If it will not return, see docs/emergencies/replace-node.md")
			continue
		case b.ShuttingDown:
			e.report(diagnosis.Note, "broker-down", "Broker %d is shutting down", b.ID).cure("See docs/operations.md#graceful-shutdown")
		case b.Marked != metadata.Healthy:
			e.report(diagnosis.Warning, "node-unreachable", "Broker %d is degraded: %s", b.ID, b.Marked).
				cure("Check the network between the nodes, and the broker's advertised.listeners. See docs/emergencies/unreachable-node.md")
		case b.Mode == metadata.ModeMaintenance:
			e.report(diagnosis.Warning, "maintenance", "Broker %d is in maintenance, and gives up leadership", b.ID).
				cureBy("When the work is done, run:", command("broker resume", fmt.Sprint(b.ID)))
		}
		for _, at := range b.Endpoints {
			address := at.Listener + "://" + net.JoinHostPort(at.Host, fmt.Sprint(at.Port))
			advertisers[address] = append(advertisers[address], b.ID)
		}
	}
	for address, ids := range advertisers {
		if len(ids) > 1 {
			e.report(diagnosis.Error, "advertised-address", "%s advertise the same address, %s", numbered("Broker", ids), address).
				cure("Give each broker its own address in advertised.listeners, and restart it. " + cannotConnect)
		}
	}
	if e.img.DeletionPaused() {
		e.report(diagnosis.Warning, "disk", "log.deletion.paused is set, so the logs grow without limit").cure("See docs/emergencies/lost-metadata.md#after-a-restore")
	}
}

func (e *exam) whyFenced(b *metadata.Broker) string {
	_, alive := e.img.Alive(b.ID)
	switch tooOld := e.img.TooOld(b.ID); {
	case tooOld != "":
		return "Its release is too old: " + tooOld + "."
	case b.Failed:
		return "It stopped sending heartbeats: its process is paused, or its machine or network has failed."
	case alive:
		return "Its process is starting."
	}
	return "Its process has ended, hangs, or is cut off from the controllers."
}

func (e *exam) checkBalancer(ctx context.Context) {
	if len(e.img.Brokers()) < 2 || !e.sees(theCluster) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	status, err := e.Balance(ctx)
	if err != nil {
		e.unchecked("Whether the brokers' settings differ: the controller does not respond.")
		return
	}
	for _, d := range status.Differences {
		e.report(diagnosis.Warning, "settings-differ", "The settings of broker %d differ from those of the other brokers", d.Broker).detail("%s", d.Message).
			cure("Compare the output of gregor config --set FILE on the brokers. See docs/reference/balancer.md#brokers-that-differ")
	}
	if len(status.Obstacles) > 0 && !slices.ContainsFunc(e.img.Brokers(), func(b *metadata.Broker) bool { return b.Fenced }) {
		// Without a drain, the usual cause is a disk that fills up, which has its own finding.
		drains := slices.ContainsFunc(e.img.Brokers(), func(b *metadata.Broker) bool { return b.Mode == metadata.ModeDrain })
		e.report(warningIf(drains), "balancer", "The balancer cannot move %s", text.Count(status.Blocked, "replica")).
			detail("%s", status.Obstacles[0].Message).cureBy("For all reasons, run:", command("balance status", ""))
	}
}

func (e *exam) checkHolds(ctx context.Context) {
	for _, h := range e.Holds(ctx) {
		cure := "Let the broker catch up. If it will not return, reassign its replicas."
		if h.InISR > 0 {
			cure = "Check that its log cleaner is enabled and has not failed."
		}
		e.report(diagnosis.Warning, "compaction", "Broker %d holds back tombstones in %s", h.Broker, text.Count(h.Partitions, "partition")).
			detail("Tombstones and transaction markers stay until it has compacted them.").cure("%s See docs/reference/compaction.md", cure)
	}
}
