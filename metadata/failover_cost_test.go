package metadata

import "testing"

// TestFailoverAllocations counts the allocations for each replica of a broker that has failed. Every node
// pays for the fencing and for the new records, and the controller also for the sweep.
func TestFailoverAllocations(t *testing.T) {
	const partitions = 3000
	revision := int64(0)
	write := func(changes ...Change) (events []Event) {
		revision++
		for _, c := range changes {
			events = append(events, Event{KV: KV{Key: c.Key, Value: c.Value, CreateRevision: revision, ModRevision: revision}})
		}
		return events
	}
	put := func(key string, record any) Change { return Change{Op: Op{Key: key, Value: encode(record)}} }
	apply := func(img *Image, events []Event) *Image {
		next, err := img.Apply(events)
		if err != nil {
			t.Fatal(err)
		}
		return next
	}
	count := func(what string, most float64, f func()) {
		if got := testing.AllocsPerRun(1, f) / partitions; got > most {
			t.Errorf("%s: %.2f allocations for each partition, at most %.2f are allowed", what, got, most)
		}
	}

	changes := Form("cluster", map[string]int16{ElectionFeature: 1}, 0)
	for id := range int32(3) {
		changes = append(changes, put(regKey(id), regRecord{V: 1}), put(epochKey(id), epochRecord{V: 1}), put(liveKey(id), liveRecord{V: 1}))
	}
	topic := &Topic{Name: "t", ID: ID{1}}
	for n := range int32(partitions) {
		replicas := []int32{n % 3, (n + 1) % 3, (n + 2) % 3}
		// No two records are equal.
		changes = append(changes, putPart(topic.ID, n, &Partition{Leader: replicas[0], PartitionEpoch: n, Replicas: replicas, ISR: replicas}, 0))
	}
	healthy := apply(Empty(), write(append(changes, putTopic(topic, partitions, nil, 0))...))

	var fenced, swept *Image
	fencing := write(put(regKey(2), regRecord{V: 1, Fenced: true}))
	count("fencing", 1.1, func() { fenced = apply(healthy, fencing) })
	count("the sweep", 8, func() { changes = Sweep(fenced, &Env{}, 2) })
	records := write(changes...)
	count("the new records", 1.1, func() { swept = apply(fenced, records) })

	if len(records) != partitions || swept.Leads(2) {
		t.Errorf("%d records were written; the broker leads: %v", len(records), swept.Leads(2))
	}
	if err := CheckDerived(swept); err != nil {
		t.Error(err)
	}
}
