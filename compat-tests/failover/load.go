package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// load is a producer with acks=all and a consumer of one topic.
type load struct {
	stop func()

	mu sync.Mutex
	// latencies and failed are of the records since the last call of take.
	latencies []time.Duration
	failed    int
}

// startLoad writes rate records of 1 KiB a second, or as many as possible if rate is 0.
func (c *cluster) startLoad(ctx context.Context, topic string, rate int) (*load, error) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.addresses(c.ids()[:voters])...), kgo.ConsumeTopics(topic), kgo.DefaultProduceTopic(topic),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	l := &load{stop: func() {
		cancel()
		cl.Close()
		running.Wait()
	}}
	running.Go(func() {
		for ctx.Err() == nil {
			cl.PollFetches(ctx)
		}
	})
	running.Go(func() {
		value, due := make([]byte, 1<<10), time.Now()
		for ctx.Err() == nil {
			if rate == 0 {
				due = time.Now()
			} else if due = due.Add(time.Second / time.Duration(rate)); time.Until(due) > 0 {
				_ = sleep(ctx, time.Until(due)) // the loop ends with ctx
			}
			from := due // a producer that is held up counts the delay too
			cl.Produce(ctx, &kgo.Record{Value: value}, func(_ *kgo.Record, err error) { l.note(time.Since(from), err) })
		}
	})
	return l, nil
}

func (l *load) note(latency time.Duration, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		l.failed++
	} else {
		l.latencies = append(l.latencies, latency)
	}
}

// take describes the records since the last call.
func (l *load) take() string {
	l.mu.Lock()
	times, failed := l.latencies, l.failed
	l.latencies, l.failed = nil, 0
	l.mu.Unlock()
	ms := func(percent float64) float64 { return percentile(times, percent).Seconds() * 1000 }
	return fmt.Sprintf("%d records, %d failed, p50 %.1f ms, p99 %.1f ms, max %.0f ms", len(times), failed, ms(50), ms(99), ms(100))
}
