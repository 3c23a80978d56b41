package liveness

import (
	"slices"

	"github.com/gregor-broker/gregor/metadata"
)

// observerCount is how many second observers are asked.
const observerCount = 2

// secondObservers chooses the brokers that check a node which another node misses. They are the active
// brokers that follow the node in the order of ids, those of other racks first. The node that is missed
// makes the same choice when it wants to know whether it is cut off.
func secondObservers(brokers []*metadata.Broker, missed, asking int32) []*metadata.Broker {
	at, isBroker := slices.BinarySearchFunc(brokers, missed, func(b *metadata.Broker, id int32) int { return int(b.ID) - int(id) })
	var others, neighbors []*metadata.Broker
	for n := 0; n < len(brokers) && len(others) < observerCount; n++ {
		switch b := brokers[(at+n)%len(brokers)]; {
		case b.ID == missed || b.ID == asking || !b.Active() || b.Failed:
		case isBroker && b.Rack != "" && b.Rack == brokers[at].Rack:
			neighbors = append(neighbors, b)
		default:
			others = append(others, b)
		}
	}
	others = append(others, neighbors...)
	return others[:min(len(others), observerCount)]
}
