package broker

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/handler"
	"github.com/gregor-broker/gregor/internal/turns"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// crowd sends the first bytes of a request on many connections, and reads nothing. It returns when a request waits for the share.
func (b *testBroker) crowd(t *testing.T, req kmsg.Request, bytes int, fills *share) {
	var sending sync.WaitGroup
	t.Cleanup(sending.Wait)
	var frame []byte
	for range 24 {
		c := newClient(t, b.mem.dial(t))
		if frame == nil {
			frame = c.frame(req)
		}
		sending.Go(func() { _, _ = c.Write(frame[:min(bytes, len(frame))]) })
	}
	await(t, func() bool { return fills.queued.Load() > 0 })
}

func describeBroker(times int) kmsg.Request {
	r := &kmsg.DescribeConfigsRequest{Version: 4}
	for range times {
		r.Resources = append(r.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "1"})
	}
	return r
}

func TestOrdinaryRequestsDoNotWaitForMemory(t *testing.T) {
	fetch := largePoll("unknown", 0)
	fetch.Topics, fetch.MaxWaitMillis = fetch.Topics[:300], 0
	topics := &kmsg.MetadataRequest{Version: 8}
	for i := range 300 {
		topics.Topics = append(topics.Topics, kmsg.MetadataRequestTopic{Topic: new(fmt.Sprint("topic-", i))})
	}
	fullBatch := largeApiVersions(1 << 20)
	small := []kmsg.Request{largeApiVersions(20_000), fetch, topics}
	for name, cause := range map[string]func(*testing.T, *testBroker) []kmsg.Request{
		"large records on slow links": func(t *testing.T, b *testBroker) []kmsg.Request {
			b.crowd(t, largeApiVersions(10<<20), 2<<20, &b.s.mem.clients)
			return append(small, fullBatch)
		},
		"large responses that are not read": func(t *testing.T, b *testBroker) []kmsg.Request {
			b.crowd(t, describeBroker(20), inputSize, &b.s.mem.clients)
			return append(small, fullBatch)
		},
		"full batches on slow links": func(t *testing.T, b *testBroker) []kmsg.Request {
			b.crowd(t, fullBatch, 100<<10, &b.s.mem.writes)
			return small
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := startBroker(t, func(o *Options) { o.RequestMemory, o.FrameTime = 16<<20, time.Hour })
			c := b.dial()
			for _, req := range cause(t, b) {
				c.ask(req)
			}
		})
	}
}

// working returns a connection in the middle of a request.
func working(s *Server, key kmsg.Key) *conn {
	c := &conn{s: s, request: new(handler.Request), ownCtx: s.ctx}
	c.request.Header.Key = int16(key)
	return c
}

// Requests grow in steps, and so move between the shares. synctest fails if they wait for each other.
func TestRequestsOfAllSizesFinish(t *testing.T) {
	const limit = 8 << 20
	options := Options{Handler: startBroker(t, nil).h}
	for seed := range testutil.Size(20, 200) {
		synctest.Test(t, func(t *testing.T) {
			s := &Server{o: options, mem: newMemory(limit), ctx: t.Context()}
			var requests sync.WaitGroup
			for i := range 40 {
				requests.Go(func() {
					random := rand.New(rand.NewPCG(uint64(seed), uint64(i)))
					c := working(s, []kmsg.Key{kmsg.Produce, kmsg.OffsetCommit, kmsg.Metadata, kmsg.DescribeConfigs}[i%4])
					defer c.releaseWorkMemory()
					for range 4 {
						time.Sleep(time.Duration(random.IntN(10)) * time.Millisecond) // in simulated time, so the seed chooses the order
						err := c.Take(workUnit << random.IntN(6))
						if used, _, _ := s.mem.claimed(); err != nil || used > 2*limit+ordinaryWrite+ordinaryRoutine {
							t.Errorf("seed %d: %v, with %d bytes claimed", seed, err, used)
						}
					}
				})
			}
			requests.Wait()
			if used, _, waiting := s.mem.claimed(); used != 0 || waiting != 0 {
				t.Errorf("seed %d: %d bytes are claimed, and %d requests wait", seed, used, waiting)
			}
		})
	}
}

func TestOnlyLargeResponsesOfTheSameKindTakeTurns(t *testing.T) {
	options := Options{Handler: startBroker(t, nil).h}
	for _, c := range []struct {
		running, next kmsg.Key
		size          int
		ofNode, waits bool
	}{
		{running: kmsg.Metadata, next: kmsg.Metadata, size: 1 << 20, waits: true},
		{running: kmsg.DescribeConfigs, next: kmsg.ListGroups, size: 1 << 20, waits: true},
		{running: kmsg.DescribeConfigs, next: kmsg.ListGroups, size: 1 << 20, ofNode: true},
		{running: kmsg.Metadata, next: kmsg.Metadata, size: freeWork},
		{running: kmsg.DescribeConfigs, next: kmsg.Metadata, size: 1 << 20},
		{running: kmsg.DescribeConfigs, next: kmsg.OffsetCommit, size: 1 << 20},
		{running: kmsg.Produce, next: kmsg.Produce, size: 1 << 20},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &Server{o: options, mem: newMemory(defaultRequestMemory), ctx: t.Context()}
			for range turns.AtOnce() {
				_ = working(s, c.running).Take(1 << 20)
			}
			next, began := working(s, c.next), time.Now()
			next.ofNode.Store(c.ofNode)
			if err := next.Take(c.size); err != nil || (time.Since(began) > 0) != c.waits {
				t.Errorf("%+v: %v after %v", c, err, time.Since(began))
			}
		})
	}
}
