package leader

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/coordinator/share"
	"github.com/gregor-broker/gregor/coordinator/share/sharepartition"
	"github.com/gregor-broker/gregor/tests/kit/tiertest"
)

// startsAt is a share coordinator whose groups start at an offset.
type startsAt int64

func (s startsAt) Read(context.Context, share.Key, int32) (*share.State, error) {
	return &share.State{Start: int64(s)}, nil
}
func (startsAt) Write(context.Context, share.Key, *share.Update) error { return nil }

func TestShareGroupReadsColdRecords(t *testing.T) {
	for name, c := range map[string]struct {
		stored, want int64
		reset        time.Duration
	}{
		"from its stored offset": {stored: 3, want: 3},
		"from the earliest":      {stored: sharepartition.Unknown, reset: ResetEarliest},
		"from a time":            {stored: sharepartition.Unknown, reset: 25 * time.Millisecond, want: 5},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := tiertest.New(t, tiertest.Options{})
				p := b.Partition(0)
				p.Fill(10, 10)
				p.Elect(1)
				p.Fill(20, 10)
				p.Offload(20)
				b.Bucket.SetLatency(time.Second)
				loaded := time.Now().Add(time.Second)
				m := New(Options{
					Partitions: b.Partitions, Persister: startsAt(c.stored), Patience: time.Minute, Log: zerolog.Nop(),
					Load: func(ctx context.Context, k share.Key, epoch int32, ends func(int32) (share.LogEnds, error)) (*share.State, error) {
						if got, err := ends(0); err != nil || got.EpochEnd != 10 {
							t.Errorf("epoch 0 ends at %d, %v", got.EpochEnd, err)
						}
						return startsAt(c.stored).Read(ctx, k, epoch)
					},
					Now: func() time.Time { return time.UnixMilli(1030).Add(time.Since(loaded)) },
					Settings: func(string) Settings {
						return Settings{Limits: sharepartition.Limits{Locks: 100, Deliveries: 5, Lock: time.Hour}, Reset: c.reset}
					},
				})
				defer m.Close()
				began := time.Now()
				got := m.fetch(t.Context(), "group", []PartitionID{{Topic: tiertest.TopicID}}, Fetch{
					Demand: sharepartition.Demand{Member: "member", Most: 100}, MaxBytes: 1 << 20, MaxWait: time.Minute, Draining: t.Context(),
				})
				if len(got) != 1 || got[0].Err != nil || got[0].Deliveries[0].First != c.want || got[0].Deliveries[len(got[0].Deliveries)-1].Last != 19 {
					t.Fatalf("got %+v, want the offsets %d to 19", got, c.want)
				}
				if got[0].Records.Release(); time.Since(began) != 2*time.Second {
					t.Errorf("the member waited %v for a footer and a chunk", time.Since(began))
				}
			})
		})
	}
}

func TestSlowMemberGetsItsColdPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := tiertest.New(t, tiertest.Options{Partitions: 2})
		b.Partition(0).Fill(10, 10)
		b.Partition(0).Offload(10)
		b.Partition(1).Fill(10, 10)
		b.Bucket.SetLatency(time.Second)
		m := New(Options{
			Partitions: b.Partitions, Persister: startsAt(0), Patience: time.Minute, Now: time.Now, Log: zerolog.Nop(),
			Settings: func(string) Settings {
				return Settings{Limits: sharepartition.Limits{Locks: 100, Deliveries: 5, Lock: time.Hour}}
			},
		})
		defer m.Close()
		fetch := func() int32 {
			got := m.fetch(t.Context(), "group", []PartitionID{{Topic: tiertest.TopicID}, {Topic: tiertest.TopicID, Partition: 1}}, Fetch{
				Demand: sharepartition.Demand{Member: "member", Most: 1}, MaxBytes: 1 << 20, MaxWait: 100 * time.Millisecond, Draining: t.Context(),
			})
			if len(got) != 1 || got[0].Err != nil {
				t.Fatalf("got %+v", got)
			}
			got[0].Records.Release()
			synctest.Wait()
			return got[0].Partition.Partition
		}
		// The member does not wait for the first load. It then stays away until the broker has freed the chunk, and waits for the second.
		if first, second := fetch(), fetch(); first != 1 || second != 1 {
			t.Errorf("the first records are from the partitions %d and %d", first, second)
		}
		if time.Sleep(10 * time.Minute); fetch() != 0 {
			t.Error("the member has missed the cold records again")
		}
	})
}
