package backup

import (
	"maps"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/metadata"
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

func TestTheRecordsOfAnUndeletedTopicDoNotExpire(t *testing.T) {
	v := Values(t, "remote.storage.url=memory://lab")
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
