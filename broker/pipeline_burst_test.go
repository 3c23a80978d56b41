package broker

import (
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestABurstGrowsOnlyWithWhatIsCommitted(t *testing.T) {
	const mib = 1 << 20
	var b burstLimit
	for _, step := range []struct {
		at              time.Duration
		committed, want int
	}{{0, 0, 2}, {0, 2, 4}, {0, 4, 8}, {pipelinePatience, 0, 8}, {time.Minute, 0, 2}} {
		b.commit(epoch.Add(step.at), step.committed*mib)
		added := 1
		for b.add(epoch.Add(step.at), mib) {
			added++
		}
		if added != step.want {
			t.Errorf("%+v: %d MiB were deferred", step, added)
		}
	}
}

func TestFewRequestsAreDeferredUntilASilenceEnds(t *testing.T) {
	c := &conn{s: &Server{o: Options{pipelinePatience: time.Hour}}}
	p := &pipeline{c: c, queue: make([]deferredRequest, shortQueue)}
	p.queue[0].start = time.Now()
	for silence, want := range map[time.Duration]bool{0: false, 2 * time.Hour: true} {
		if c.used.Store(time.Now().Add(-silence).UnixNano()); p.full() != want {
			t.Errorf("%v after the last response, the pipeline is full: %v", silence, !want)
		}
	}
}

func TestOnlyBytesStopAQueueThatWaitsForABucket(t *testing.T) {
	c := &conn{s: &Server{o: Options{pipelinePatience: time.Hour}}}
	for bytes, want := range map[int]bool{bucketWindow - 1: false, bucketWindow: true} {
		p := &pipeline{c: c, queue: make([]deferredRequest, 10*mostDeferred), bytes: bytes}
		p.queue[0].start = time.Now()
		if p.forBucket.Store(1); p.full() != want {
			t.Errorf("with %d bytes, the pipeline is full: %v", bytes, !want)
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
