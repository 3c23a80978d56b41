package backup

import (
	"context"
	"errors"
	"maps"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication/tier"
)

func TestLastWithFindsEveryRangeThatIsRecentOrLongEnough(t *testing.T) {
	const n = 200
	for from := range n {
		for to := from + 1; to <= n; to++ {
			if to-from < longestStride && to <= n-singleSteps {
				continue
			}
			found, asked := -1, map[int]bool{}
			lastWith(n, func(i int) bool {
				if asked[i] {
					t.Fatalf("the range from %d to %d: asked for %d twice", from, to, i)
				}
				if asked[i] = true; from <= i && i < to {
					found = i
				}
				return found == i
			})
			if found != to-1 || len(asked) > singleSteps+16 {
				t.Fatalf("the range from %d to %d: found %d with %d calls", from, to, found, len(asked))
			}
		}
	}
}

func TestTheSearchReadsSeveralRestorePointsAtATime(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		for range 2 * readers {
			l.point()
		}
		search, err := l.brokers[1].newTopicSearch(t.Context(), l.Image(), "unknown")
		must(t, err)
		l.bucket.SetLatency(time.Second)
		began := time.Now()
		lives, err := search.lives(t.Context())
		if took := time.Since(began); err != nil || len(lives) > 0 || len(search.seen) != 2*readers || took > 4*time.Second {
			t.Errorf("%d restore points took %v, and gave %v, %v", len(search.seen), took, lives, err)
		}
	})
}

func TestTheRecordsOfAnUndeletedTopicDoNotExpire(t *testing.T) {
	v := configOf(t, "remote.storage.url=memory://lab")
	for _, c := range []struct{ old, want map[string]string }{
		{nil, map[string]string{"retention.ms": "-1"}},
		{map[string]string{"cleanup.policy": "compact"}, nil},
		{map[string]string{"retention.ms": "-1"}, nil},
		{map[string]string{"retention.ms": "5", "remote.storage.enable": "true"}, map[string]string{"retention.ms": "-1", "local.retention.ms": "5"}},
		{
			map[string]string{"retention.ms": "5", "local.retention.ms": "5", "remote.storage.enable": "true", "remote.log.copy.disable": "true"},
			map[string]string{"retention.ms": "-1", "local.retention.ms": "-2"},
		},
	} {
		changed, old := map[string]*string{}, v.Topic(c.old)
		former := suspendRetention(changed, old)
		if !maps.EqualFunc(changed, c.want, func(a *string, b string) bool { return *a == b }) ||
			(former != nil) != (c.want != nil) || former != nil && *former != old.RetentionMs {
			t.Errorf("%v: changed %v, the former limit is %v", c.old, changed, former)
		}
	}
}

func TestAnUndeleteFindsATopicThatWasDeletedDuringALongOutage(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.keepForAnHour()
		l.produce(0, "a")
		l.point()
		time.Sleep(2 * labKeep)
		l.commit(metadata.Op{Kind: metadata.OpDelete, Key: "topics/t"})
		l.apply()
		l.point()
		l.cleanUp()
		search, err := l.term.newTopicSearch(t.Context(), l.Image(), "t")
		must(t, err)
		p, err := search.find(t.Context(), l.Image(), UndeleteRequest{Topic: "t"})
		must(t, err)
		l.wantRestored(p, "a|")
	})
}

func TestTheOutcomesInAPartitionThatIsBehindAreUnknown(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		id := metadata.FormatID(metadata.ID{2})
		l.put("parts/"+id+"/0", map[string]any{"leader": 1, "replicas": []int32{1}, "isr": []int32{1}})
		l.put("topics/"+metadata.TransactionsTopic, map[string]any{"id": id, "partitions": 1})
		l.apply()
		for _, want := range []bool{true, false} {
			p := l.point()
			if _, all, err := p.findCommits(t.Context(), l.bucket, fullReadBudget, p.image.Topic("t")); err != nil || all != want {
				t.Errorf("with %q behind: %t, %v", p.Behind(), all, err)
			}
			l.failBundles()
		}
	})
}

func TestAGapDoesNotCountAsRecordsThatArePassedOver(t *testing.T) {
	later := sighting{ranges: map[int32]Cut{0: {End: 1003}, 1: {End: 4}}, gaps: []metadata.Gap{{From: 2, To: 5}, {From: 12, To: 1000}}}
	if got := later.recordsAfter([]Cut{{End: 10}}); got != 2+3+4 {
		t.Errorf("%d more records", got)
	}
}

func TestABuildNamesAMissingMount(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.brokers[2].o.Verify = func(context.Context) error { return tier.ErrWrongBucket }
		if _, err := l.brokers[2].buildUndeleted(t.Context(), &retryingStore{Store: l.brokers[2].o.Bucket}, buildOrder{Point: pointName(1, 1)}); !errors.Is(err, tier.ErrWrongBucket) {
			t.Errorf("the build ended with %v", err)
		}
	})
}
