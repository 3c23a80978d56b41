package metadata

import "slices"

// Sweep returns the changes for all partitions whose state is wrong, given which brokers
// are up. Each change compares the revision of the value that it replaces, so that the caller may
// write any subset and call Sweep again for the rest. Changes that replace a leader come first,
// because clients cannot read or write those partitions until then.
//
// With brokers, only the partitions that have a replica on one of them are looked at: those
// that changed since all partitions were as they should be; see Seen.
func Sweep(img *Image, env *Env, brokers ...int32) []Change {
	var leaders, others []Change
	var topic *Topic
	var r rules
	for t, n := range img.partitionsOn(brokers) {
		if t != topic {
			topic, r = t, img.rulesOf(env, t)
		}
		p := t.Partitions[n]
		r.at(img, env, t.ID, n)
		if next := p.reassess(r); next != p {
			changes := &others
			if next.Leader != p.Leader {
				changes = &leaders
			}
			*changes = append(*changes, putPart(t.ID, n, next, p.Revision))
		}
	}
	return append(leaders, others...)
}

// AwaitsElection says whether the controller still has to make leaders out of
// brokers that are up, for partitions that a broker is a replica of.
func AwaitsElection(img *Image, id int32) bool {
	r := img.brokerRules()
	r.minISR, r.ends, r.recoveryWait = 1, nothingSaid, waitWithoutLimit
	for t, n := range img.partitionsOn([]int32{id}) {
		p := t.Partitions[n]
		r.partition, r.active = PartitionID{t.ID, n}, img.activeAt(t.ID, n)
		if p.Leader == NoLeader && slices.Contains(p.Replicas, id) && p.reassess(r).Leader != NoLeader {
			return true
		}
	}
	return false
}
