package broker

import (
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestTheBytesAtWhichAConnectionStopsReading(t *testing.T) {
	for name, c := range map[string]struct {
		connections, forBucket int32
		limit                  int
	}{
		"alone":                {1, 0, 2 << 20},
		"one of many":          {64, 0, 256 << 10},
		"waiting for a bucket": {64, 1, 32 << 20},
	} {
		s := &Server{o: Options{pipelineMaxWait: time.Hour}}
		s.pipelines.Store(c.connections)
		for bytes, want := range map[int]bool{c.limit - 1: false, c.limit: true} {
			p := &pipeline{c: &conn{s: s}, queue: make([]deferredRequest, 10_000), bytes: bytes}
			p.queue[0].start = time.Now()
			if p.forBucket.Store(c.forBucket); p.full() != want {
				t.Errorf("%s: with %d bytes, the pipeline is full: %v", name, bytes, !want)
			}
		}
	}
}

func TestAWaitForTheBucketIsNoHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, client := net.Pipe()
		c := &conn{nc: server, pipeline: pipeline{queue: []deferredRequest{{bucketDelay: 4 * time.Second}}}}
		s := &Server{o: Options{Metrics: new(Metrics)}, draining: t.Context(), conns: map[*conn]struct{}{c: {}}}
		began := time.Now()
		s.CloseHanging()
		if _, err := client.Read(make([]byte, 1)); time.Since(began) != hangingAfter+4*time.Second {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}

func TestLongQueuesLeaveMemoryToShortOnes(t *testing.T) {
	s := &Server{mem: &memory{deferred: share{limit: 200 * deferredMemory}}}
	for _, want := range []int32{100, 50, 25} {
		p := &pipeline{c: &conn{s: s}}
		for p.Reserve() {
			p.length.Add(1)
		}
		if got := p.length.Load(); got != want {
			t.Errorf("a connection has deferred %d requests, want %d", got, want)
		}
	}
}
