package console

import (
	"maps"
	"sync"
)

// unassigned returns the partitions of a group's topics that have neither a member nor an offset, each at the start of its log.
func (v *visit) unassigned(d described, committed map[partition]place) map[partition]place {
	topics, owned := map[string]bool{}, map[partition]bool{}
	for _, m := range d.Members {
		for _, topic := range m.Subscribed {
			topics[topic] = true
		}
		for _, p := range m.Partitions {
			owned[p] = true
		}
	}
	starts := map[partition]int64{}
	for name := range topics {
		if t, err := v.topic(name); err == nil && d.State == "Stable" {
			for _, p := range partitionsOf(t) {
				if !owned[p] && !hasKey(committed, p) {
					starts[p] = atStart
				}
			}
		}
	}
	places := map[partition]place{}
	for p, start := range v.offsetsAt(starts) {
		places[p] = place{start, -1}
	}
	return places
}

// addUnassigned adds those partitions to the offsets of the groups in a list, so that they count as lag. Only classic groups have
// such partitions for long, because a client assigns them.
func (v *visit) addUnassigned(rows []groupRow, committed map[string]map[partition]place) {
	found := make([]map[partition]place, len(rows))
	var describing sync.WaitGroup
	for i, g := range rows {
		if g.Kind == "classic" && g.State == "Stable" {
			describing.Go(func() {
				d, _ := v.describeClassic(&g) // the request for the offsets has reported a coordinator that fails
				found[i] = v.unassigned(d, committed[g.Name])
			})
		}
	}
	describing.Wait()
	for i, places := range found {
		if len(places) > 0 {
			maps.Copy(places, committed[rows[i].Name])
			committed[rows[i].Name] = places
		}
	}
}
