package deadletter

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/coordinator/share"
	"github.com/gregor-broker/gregor/coordinator/share/sharepartition"
	"github.com/gregor-broker/gregor/internal/testutil/tiertest"
	"github.com/gregor-broker/gregor/storage/remote"
)

func TestLettersOfColdRecords(t *testing.T) {
	for name, c := range map[string]struct {
		outage      time.Duration
		withContent bool
	}{
		"a slow bucket":            {0, true},
		"a short outage":           {3 * time.Second, true},
		"a bucket that stays down": {time.Hour, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := tiertest.New(t, tiertest.Options{})
				p := b.Partition(0)
				p.Fill(10, 10)
				p.Copy(3)
				p.Offload(6)
				began := time.Now()
				b.Bucket.SetLatency(100 * time.Millisecond)
				b.Bucket.SetRule(func(remote.Call) remote.Fault {
					if time.Since(began) < c.outage {
						return remote.Unavailable
					}
					return remote.NoFault
				})
				w := New(Options{
					NodeID: 1, Image: b.Image, Partitions: b.Partitions, Now: time.Now, Log: zerolog.Nop(),
					Settings: func(string) Settings { return Settings{Topic: tiertest.DeadLetters, Copy: true, MaxBytes: 1 << 20} },
				})
				w.Bury(t.Context(), share.Key{Group: "group", Topic: tiertest.TopicID}, p.Partition, sharepartition.Letter{First: 1, Last: 8})

				queue, err := b.Partitions.Partition(tiertest.DeadLetters, 0)
				if err != nil || queue.Snapshot().LogEnd != 8 {
					t.Fatalf("%d letters, %v", queue.Snapshot().LogEnd, err)
				}
				letters := copiesOf(t.Context(), queue, 0)
				for i := range int64(8) {
					if got := letters.at(i).value; bytes.Equal(got, tiertest.Value(i+1, 10)) != c.withContent {
						t.Errorf("the letter of offset %d has the value %q", i+1, got)
					}
				}
			})
		})
	}
}
