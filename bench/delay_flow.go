package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// flowRate is how many records a second a flow has.
	flowRate      = 1000
	flowConsumers = 10
	flowBytes     = 100
)

// flow is a topic whose partitions get single records in turn, and consumers that wait for them.
type flow struct {
	s         *subject
	producer  *producer
	consumers []*kgo.Client
}

func describeFlow() string {
	return fmt.Sprintf("A producer sends %d records/s of %d B, each in a request of its own, to the partitions in turn. %d franz-go consumers "+
		"with fetch sessions share the partitions.", flowRate, flowBytes, flowConsumers)
}

// startFlow returns when a record of each partition has arrived, so that all files and fetch sessions exist.
func (b *bench) startFlow(s *subject, partitions int, configs ...string) (*flow, error) {
	p, err := b.newTopicProducer(s, shape{records: 1, valueBytes: flowBytes, batches: 1, partitions: partitions, requests: partitions}, configs...)
	if err != nil {
		return nil, err
	}
	f := &flow{s: s, producer: p}
	if f.consumers, err = startConsumers(s, p.l, kgo.NewOffset().At(0)); err == nil {
		_, err = f.deliver(partitions, func() error { return p.run(partitions) })
	}
	if err != nil {
		f.close()
		return nil, err
	}
	return f, nil
}

// startConsumers divides the partitions of a load among flowConsumers consumers. With an error, it returns those that have started.
func startConsumers(s *subject, l *load, from kgo.Offset, opts ...kgo.Opt) (consumers []*kgo.Client, _ error) {
	for i := range flowConsumers {
		own := map[int32]kgo.Offset{}
		for partition := i; partition < l.partitions; partition += flowConsumers {
			own[int32(partition)] = from
		}
		c, err := kgo.NewClient(append([]kgo.Opt{
			kgo.SeedBrokers(s.addr), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{l.topic: own}), kgo.DisableClientMetrics(),
		}, opts...)...)
		if err != nil {
			return consumers, err
		}
		consumers = append(consumers, c)
	}
	return consumers, nil
}

// run sends records for some time, and returns how long after its timestamp each of them has arrived.
func (f *flow) run(d time.Duration) ([]time.Duration, error) {
	return f.deliver(int(d.Seconds()*flowRate), func() error {
		_, err := f.producer.paced(flowRate, d)
		return err
	})
}

// deliver polls while send runs, and until so many records have arrived.
func (f *flow) deliver(records int, send func() error) ([]time.Duration, error) {
	defer manyThreads(6)() // this producer and a busy one each block two threads
	limit, cancel := withTimeout()
	defer cancel()
	ctx, end := context.WithCancelCause(limit)
	defer end(nil)
	var (
		mu      sync.Mutex
		ages    []time.Duration
		polling sync.WaitGroup
	)
	for _, c := range f.consumers {
		polling.Go(func() {
			for ctx.Err() == nil {
				fetches := c.PollFetches(ctx)
				now := time.Now()
				mu.Lock()
				fetches.EachRecord(func(r *kgo.Record) { ages = append(ages, now.Sub(r.Timestamp)) })
				if err := fetches.Err(); err != nil || len(ages) >= records {
					end(err)
				}
				mu.Unlock()
			}
		})
	}
	err := send()
	if err != nil {
		end(err)
	}
	if polling.Wait(); err == nil && len(ages) != records {
		err = errors.Join(fmt.Errorf("%d of %d records have arrived", len(ages), records), context.Cause(ctx))
	}
	return ages, err
}

func (f *flow) close() {
	for _, c := range f.consumers {
		c.Close()
	}
	f.producer.c.close()
	_ = f.s.deleteTopic(f.producer.l.topic) // nothing depends on it
}
