package backup

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func TestBundlesAreStoredAtOnceWithinTheMemory(t *testing.T) {
	const bundles = 4
	content := make([]byte, bundleBytes)
	for memory, want := range map[int64]time.Duration{256 << 20: 4 * time.Second, 512 << 20: 2 * time.Second, 8 << 30: time.Second} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			w := newBundleWriter(t.Context(), Bundle{}, memory, func(ctx context.Context, b Bundle, _, batches []byte) error {
				err := backoff.Sleep(ctx, time.Second)
				if int(batches[0]) != b.Part {
					t.Errorf("bundle %d has the records of bundle %d", b.Part, batches[0])
				}
				return err
			})
			defer w.close()
			for part := range int64(bundles) {
				content[0] = byte(part)
				must(t, w.add(metadata.PartitionID{}, part, part+1, content))
			}
			must(t, w.finish())
			if took := time.Since(began); took != want || len(w.written) != bundles {
				t.Errorf("with %d MiB, %d bundles took %v", memory>>20, len(w.written), took)
			}
		})
	}
}

// megabytes appends records of a megabyte to t-0.
func (l *lab) megabytes(n int) {
	l.produce(0, slices.Repeat([]string{strings.Repeat("a", 1_000_000)}, n)...)
}

func TestNoRestorePointNamesABundleWhoseUploadFailed(t *testing.T) {
	testutil.OnlyInFull(t, "needs 40 MB of records to fill several bundles")
	synctest.Test(t, func(t *testing.T) {
		bucket := remote.NewFaulty(remote.NewMemory())
		l := newLab(t, bucket)
		l.brokers[1].o.MemoryLimit = 8 << 30
		l.point()
		var laterOnes atomic.Int32
		bucket.SetRule(func(c remote.Call) remote.Fault {
			switch isBundle := c.Op == remote.OpPut && strings.Contains(c.Name, "/bundles/"); {
			case isBundle && strings.HasSuffix(c.Name, "/1-1"):
				return remote.Full
			case isBundle && strings.HasSuffix(c.Name, "/1-2"):
				laterOnes.Add(1)
			}
			return remote.NoFault
		})
		l.megabytes(40)
		time.Sleep(time.Minute) // simulated time
		if err := l.term.writePoint(t.Context()); err == nil && len(l.term.previous.Behind()) == 0 || laterOnes.Load() == 0 {
			t.Errorf("the restore point is complete, or the next bundle has waited: %v, %d", err, laterOnes.Load())
		}
		wantIntact := func(p *Point) {
			t.Helper()
			if findings, err := p.Check(t.Context(), l.bucket, "", true); len(findings) > 0 || err != nil {
				t.Error(errors.Join(err, errors.New(p.Name)), findings)
			}
		}
		wantIntact(l.term.previous)

		bucket.Fail(remote.NoFault)
		p := l.point()
		if wantIntact(p); len(p.Behind()) > 0 {
			t.Errorf("behind: %v", p.Behind())
		}
	})
}

func TestOnlyOldBacklogsAreLeftToTheCopier(t *testing.T) {
	testutil.OnlyInFull(t, "computes with large data")
	const aboveAnObject = object.MaxBytes/1_000_000 + 1
	inLab(t, func(t *testing.T, l *lab) {
		l.megabytes(aboveAnObject)
		for range 2 {
			if p := l.point(); len(p.Behind()) != 1 || len(p.Bundles) > 0 {
				t.Fatalf("a first backup has %d bundles, and %v behind", len(p.Bundles), p.Behind())
			}
		}
		l.copyOut(0, 0)
		l.megabytes(3)
		if p := l.point(); len(p.Behind()) > 0 {
			t.Errorf("new records have kept %v behind", p.Behind())
		}
	})
}

// A broker that has just started knows from the previous restore point which records are old.
func TestOldBacklogsAfterARestart(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		const records = object.MaxBytes/1_000_000 + 1
		l.megabytes(records)
		partition, err := l.brokers[1].o.Partitions.Partition("t", 0)
		must(t, err)
		cut := heldPartition{Cut: replication.Cut{Partition: partition, Offset: records}, log: l.log(0)}
		for name, c := range map[string]struct {
			previous previousPoint
			isOld    bool
		}{
			"the backup was off":            {previousPoint{lacksRecords: true}, true},
			"the first backup is under way": {previousPoint{ranges: map[metadata.PartitionID]Cut{cut.id: {Latest: records}}}, true},
			"the records came since":        {previousPoint{ranges: map[metadata.PartitionID]Cut{cut.id: {Latest: 1}}}, false},
			"the topic is new":              {previousPoint{}, false},
		} {
			job := &bundleJob{stepRequest: stepRequest{Previous: "1"}, previous: func() previousPoint { return c.previous }}
			if got := new(bundler).hasOldBacklog(t.Context(), job, cut, 0); got != c.isOld {
				t.Errorf("%s: the backlog is old: %v", name, got)
			}
		}
	})
}
