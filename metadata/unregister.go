package metadata

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/text"
)

// Unregister decides to remove a broker that will not return: the broker is no longer
// listed, and once the partitions have been swept nothing waits for it. The broker may register
// again. retried says that an earlier attempt was already decided, with an unknown
// outcome.
//
// Kafka also unregisters a broker that is up, which then leads nothing until it is
// restarted; here that is INVALID_REQUEST. So is unregistering the only replica that may have
// all records of a partition, because a stale replica would then lead without an operator's request.
func Unregister(img *Image, id int32, retried bool) (Outcome, Plan) {
	s := img.brokerState(id)
	switch {
	case s != nil && s.regRevision != 0 && s.liveRev != 0:
		return Outcome{kerr.InvalidRequest, fmt.Sprintf("Broker ID %d is up. Stop it first.", id)}, Plan{}
	case s != nil && s.regRevision != 0:
		if names := img.partitionsDependingOn(id); len(names) > 0 {
			return Outcome{kerr.InvalidRequest, fmt.Sprintf("Broker ID %d may have the only complete replica of %s. "+
				"Start the broker, or give up its records first: run an unclean leader election for these partitions, or delete their topics.", id, listPartitions(names))}, Plan{}
		}
		return Outcome{}, Plan{
			Commit: []Change{{Op: Op{Kind: OpDelete, Key: regKey(id)}, Expect: s.regRevision}},
			Guard:  []Compare{{Key: liveKey(id), Target: ModRevision, Revision: 0}},
		}
	case retried:
		return Outcome{}, Plan{}
	}
	return Outcome{kerr.BrokerIDNotRegistered, fmt.Sprintf("Broker ID %d is not currently registered", id)}, Plan{}
}

// partitionsDependingOn names the partitions in which a broker has the only replica with a rank, or is a former leader that an election
// waits for, and which have other replicas that could lead in its place.
func (i *Image) partitionsDependingOn(id int32) (names []string) {
	for t, n := range i.partitionsOn([]int32{id}) {
		p := t.Partitions[n]
		others := without(p.Replicas, []int32{id})
		ranked := slices.Concat(p.ISR, p.ELR, p.LastKnownELR)
		onlyRanked := slices.Contains(ranked, id) && !slices.ContainsFunc(intersect(others, ranked), i.registered)
		if len(others) > 0 && (onlyRanked || p.Leader == NoLeader && slices.Contains(p.FormerLeaders, id)) {
			names = append(names, fmt.Sprint(t.Name, "-", n))
		}
	}
	slices.Sort(names)
	return names
}

// listPartitions writes a count and the first names, so that a message stays short.
func listPartitions(names []string) string {
	return text.Count(len(names), "partition") + ": " + text.List(names, 20)
}
