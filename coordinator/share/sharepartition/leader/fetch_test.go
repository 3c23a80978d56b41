package leader

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/coordinator/share/sharepartition"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/tests/kit/tiertest"
)

func TestMemberGetsNoDeliveryOfMarkersAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := tiertest.New(t, tiertest.Options{})
		p := b.Partition(0)
		for producer := range int64(20) {
			p.Abort(producer)
		}
		p.Fill(1, 10)
		m := New(Options{
			Partitions: b.Partitions, Persister: startsAt(0), Patience: time.Minute, Log: zerolog.Nop(), Now: time.Now,
			Settings: func(string) Settings {
				return Settings{Limits: sharepartition.Limits{Locks: 100, Deliveries: 5, Lock: time.Hour}}
			},
		})
		defer m.Close()
		got := m.fetch(t.Context(), "group", []PartitionID{{Topic: tiertest.TopicID}}, Fetch{
			Demand: sharepartition.Demand{Member: "member", Most: 5}, MaxBytes: 1 << 20, MaxWait: time.Minute, Draining: t.Context(),
		})
		if len(got) != 1 || got[0].Err != nil || !slices.Equal(got[0].Deliveries, []sharepartition.Delivery{{First: 20, Last: 20, Deliveries: 1}}) {
			t.Fatalf("got %+v, want the record at offset 20", got)
		}
		got[0].Records.Release()
	})
}

func TestDeliveriesWithoutRecords(t *testing.T) {
	log := storage.MemorySlice(slices.Concat(batch(0, 2, -1, false), batch(10, 0, 1, false), batch(20, 1, 1, true), batch(30, 2, -1, false)), nil)
	batches, err := headersUpTo(&log, toTheEnd)
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		got        []sharepartition.Delivery
		hasRecords bool
	}{
		{[]sharepartition.Delivery{{First: 2, Last: 29}}, false},
		{[]sharepartition.Delivery{{First: 2, Last: 9}, {First: 21, Last: 25}}, false},
		{[]sharepartition.Delivery{{First: 1, Last: 29}}, true},
		{[]sharepartition.Delivery{{First: 2, Last: 9}, {First: 21, Last: 30}}, true},
	} {
		if nothing := withoutRecords(&log, batches, test.got); (nothing == nil) != test.hasRecords {
			t.Errorf("%v: %v is withdrawn", test.got, nothing)
		}
	}
}
