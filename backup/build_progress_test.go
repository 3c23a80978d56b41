package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage/vfs"
)

func TestARestoreLogsTheTimeLeft(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		var p *Point
		for range 8 * bundlesAhead {
			l.produce(0, "a")
			p = l.point()
		}
		r := l.restorer(p, openLogs(t, vfs.NewMem(), 1))
		var log bytes.Buffer
		r.bucket.log = zerolog.New(&log)
		l.bucket.SetLatency(4 * time.Second)
		must(t, r.BuildLogs(t.Context()))
		var left []int64
		for text := range bytes.Lines(log.Bytes()) {
			var line struct {
				Left *int64 `json:"seconds_left"`
			}
			if must(t, json.Unmarshal(text, &line)); line.Left != nil {
				left = append(left, *line.Left)
			}
		}
		if len(left) < 2 || left[0] <= left[len(left)-1] {
			t.Errorf("the seconds left were %v", left)
		}
	})
}

// A partition with few records shares its bundles with a busy partition.
func TestOnlyTheWantedPartOfABundleCounts(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		p, busy := l.point(), make([]byte, 1_000_000)
		cut := Cut{PartitionID: metadata.PartitionID{Topic: labTopic}, End: bundlesAhead, Span: Span{1, numberOf(p.Name), numberOf(p.Name)}}
		w := newBundleWriter(t.Context(), Bundle{Point: p.Name, Broker: 1}, 0, func(ctx context.Context, b Bundle, index, batches []byte) error {
			return putPaced(ctx, l.bucket, bundlesFolder(labCluster)+b.name(), l.brokers[1].o.Pace, index, batches)
		})
		defer w.close()
		for offset := range cut.End {
			must(t, w.add(metadata.PartitionID{}, offset, offset+1, busy))
			must(t, w.add(cut.PartitionID, offset, offset+1, []byte("a")))
			must(t, w.finish())
		}
		p.Bundles = w.written
		small := []*reading{p.newReading(cut, func([]byte) error { return nil })}
		bucket := &retryingStore{Store: l.bucket}
		expected := p.downloadBytes(t.Context(), bucket, p.bundlesOf(small), wantedBy(small))
		l.bucket.SetLatency(time.Second)
		began := time.Now()
		must(t, p.readBundles(t.Context(), bucket, 500_000, small))
		if took, loaded := time.Since(began), bucket.loaded.Load(); took > 2*time.Second || loaded == 0 || expected != loaded {
			t.Errorf("%d bytes took %v, and %d were expected", loaded, took, expected)
		}
	})
}
