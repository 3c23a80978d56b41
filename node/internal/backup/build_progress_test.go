package backup

import (
	"bytes"
	"encoding/json"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/storage/vfs"
)

func TestARestoreLogsTheTimeLeft(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		var p *Point
		for range 3 * bundlesAhead {
			l.produce(0, "a")
			p = l.point()
		}
		r := l.restorer(p, openLogs(t, vfs.NewMem(), 1))
		var log bytes.Buffer
		r.bucket.log = zerolog.New(&log)
		l.bucket.SetLatency(2 * time.Second)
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
		if len(left) < 3 || left[0] != -1 || left[1] <= left[2] {
			t.Errorf("the seconds left were %v", left)
		}
	})
}
