package lag

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/tiertest"
)

func TestLagInColdRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := tiertest.New(t, tiertest.Options{})
		p := b.Partition(0)
		p.Fill(30, 10)
		p.Copy(10)
		p.Offload(20)
		meter, positions := Meter{Partitions: b.Partitions}, []Position{{tiertest.Topic, 0, 0}, {tiertest.Topic, 0, 15}, {tiertest.Topic, 0, 25}}
		want := func(when string, times ...int64) {
			t.Helper()
			for i, got := range meter.Answer(t.Context(), positions) {
				if got == nil || got.End != 30 || got.Timestamp == nil || *got.Timestamp != times[i] {
					t.Errorf("%s: %+v at offset %d, want the time %d", when, got, positions[i].Offset, times[i])
				}
			}
		}
		b.Bucket.Fail(remote.NoAnswer)
		began := time.Now()
		if want("while the bucket hangs", -1, -1, 1025); time.Since(began) != bucketWait {
			t.Errorf("the scrape waited %v", time.Since(began))
		}
		time.Sleep(2 * time.Minute) // the reads of the footer and of the id object time out, one after the other
		b.Bucket.SetRule(func(call remote.Call) remote.Fault {
			if call.Offset == 0 {
				t.Error("a scrape loaded records")
			}
			return remote.NoFault
		})
		want("with the bucket", 1000, 1010, 1025)
	})
}
