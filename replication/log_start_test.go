package replication

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
)

func TestReadersOfAnIdlePartitionHearOfRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := ledBy1(t, 1)
		produce(t, p, 5)
		watcher := NewWatcher()
		watcher.Watch(p, BoundHighWatermark, nil)
		watcher.TakeReady(nil)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go newInSync(p.env, nil, func() []*Partition { return []*Partition{p} }, zerolog.Nop()).run(ctx)
		told := func() int {
			time.Sleep(time.Duration(p.env.maxLagMs)*time.Millisecond + time.Second)
			return len(watcher.TakeReady(nil))
		}
		if told() != 0 {
			t.Error("a reader was told though nothing had changed")
		}
		log, err := p.ledLog()
		if err == nil {
			err = log.SetLogStartOffset(5) // as retention does, without a word to the partition
		}
		if err != nil {
			t.Fatal(err)
		}
		if first, again := told(), told(); first != 1 || again != 0 {
			t.Errorf("told %d times, and then %d times", first, again)
		}
	})
}
