package backup

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// An application reads t-1, commits its offset in t-0, and deletes what it has read, between the hold and the upload.
func TestRecordsThatAreDeletedAfterTheHoldStayInTheRestorePoint(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(1, "x", "y", "z")
		l.deliver = func(message []byte, send func() []byte) ([]byte, error) {
			if isStep(message, stepBundle) {
				l.deliver = nil
				l.produce(0, "2")
				p, err := l.brokers[2].o.Partitions.Partition("t", 1)
				must(t, err)
				_, err = p.DeleteRecords(2)
				must(t, err)
			}
			return send(), nil
		}
		l.wantRestored(l.point(), "|xyz")
		l.wantRestored(l.point(), "2|z")
	})
}

func TestNoRecordIsBundledAgainAfterALeaderChange(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		var want string
		for epoch := range int32(2 * maxSpans) {
			l.lead(1, 2, epoch)
			l.apply()
			l.produce(1, "x")
			want += "x"
			p := l.point()
			if l.wantRestored(p, "|"+want); len(p.Cuts[1].spans()) > maxSpans {
				t.Fatalf("the cut has %d spans", len(p.Cuts[1].spans()))
			}
			if newest := p.Bundles[len(p.Bundles)-1]; epoch < maxSpans && newest.Bytes != p.Bundles[0].Bytes {
				t.Fatalf("in the leader epoch %d, the bundles are %v", epoch, p.Bundles)
			}
		}
		l.age()
		l.cleanUp()
		l.wantRestored(l.point(), "|"+want)
	})
}

func TestNoRecordIsBundledAgainForAKeyWithoutRecords(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(1, "x")
		first := l.point()
		l.commit(metadata.PutTier(metadata.PartitionID{Topic: labTopic, Partition: 1}, metadata.Tier{Folder: labTopic, Series: 1, Epoch: -1}, 0).Op)
		l.apply()
		p := l.point()
		if l.wantRestored(p, "|x"); !slices.Equal(p.Bundles, first.Bundles) {
			t.Errorf("the bundles %v have become %v", first.Bundles, p.Bundles)
		}
	})
}

func TestAnAttemptDoesNotWaitForBundlesThatAFullBucketRejects(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(1, "x")
		l.bucket.Fail(remote.Full)
		began := time.Now()
		if err := l.term.writePoint(t.Context()); !errors.Is(err, remote.ErrFull) || time.Since(began) >= bundleTimeout {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}

func TestANewLeaderDoesNotContinueBundlesWhoseRecordsItLacks(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(1, "x", "lost")
		l.point()
		must(t, l.log(1).TruncateTo(1)) // as an unclean election does
		l.lead(1, -1, 1)
		l.apply()
		l.lead(1, 2, 2)
		l.apply()
		l.produce(1, "y", "z")
		l.wantRestored(l.point(), "|xyz")
	})
}

func TestABrokerWaitsForTheBucketInsteadOfDiscardingItsBundles(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(1, "x")
		until := time.Now().Add(time.Minute + 30*time.Second) // longer than the store repeats a request
		l.bucket.SetRule(func(c remote.Call) remote.Fault {
			if c.Op == remote.OpPut && strings.HasPrefix(c.Name, bundlesFolder(labCluster)) && time.Now().Before(until) {
				return remote.Unavailable
			}
			return remote.NoFault
		})
		l.wantRestored(l.point(), "|x")
	})
}

func TestALostBundleIsReportedAndReplaced(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		for _, value := range []string{"x", "y", "z"} {
			l.produce(1, value)
			l.point()
		}
		lost := l.term.previous.Bundles[0]
		must(t, l.bucket.Delete(t.Context(), bundlesFolder(labCluster)+lost.name()))
		must(t, l.term.inspectBucket(t.Context()))
		l.wantDamaged(1)
		p := l.point()
		if l.wantRestored(p, "|xyz"); slices.Contains(p.Bundles, lost) {
			t.Errorf("the next restore point names the bundles %v", p.Bundles)
		}
		must(t, l.term.inspectBucket(t.Context()))
		l.wantDamaged(0)
	})
}

// The objects end within runs of the bundles.
func TestABacklogIsBundledOnce(t *testing.T) {
	testutil.OnlyInFull(t, "it fills an object of the largest size")
	inLab(t, func(t *testing.T, l *lab) {
		const recordBytes = 400 << 10
		l.point() // a first backup would leave the backlog to the copier
		l.produce(1, "a")
		l.produce(1, slices.Repeat([]string{strings.Repeat("x", recordBytes)}, object.MaxBytes/recordBytes+6)...)
		first := l.point()
		for _, end := range []int64{2, 4} {
			l.copyOutTo(1, 0, end)
			if p := l.point(); !slices.Equal(p.Bundles, first.Bundles) {
				t.Fatalf("the bundles %v have become %v", first.Bundles, p.Bundles)
			}
		}
		if got, want := len(l.restored(l.term.previous)), len("|a")+int(l.log(1).LogEndOffset()-1)*recordBytes; got != want {
			t.Errorf("the restored values have %d bytes, want %d", got, want)
		}
	})
}

func TestAChainGivesUpTheBundlesThatTheCopierHasPassed(t *testing.T) {
	const perPoint, lag = 10, 3
	c := chain{spans: []Span{{Broker: 2, First: 1, Last: lag}}, inherited: 1}
	for number := int64(lag + 1); number < 30; number++ {
		c.add(1, number)
		c.end = number * perPoint
		c.followKey(1, c.end-lag*perPoint)
		if first := c.spans[0].First; first > number-lag+1 || first < number-2*lag {
			t.Fatalf("at the restore point %d, the chain has %v", number, c.spans)
		}
	}
}
