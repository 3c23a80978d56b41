package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/compat-tests/failover/internal/score"
	"github.com/gregor-broker/gregor/compat-tests/harness"
	"github.com/gregor-broker/gregor/compat-tests/login"
	"github.com/gregor-broker/gregor/compat-tests/wire"
)

// connection is a connection to one broker, which is opened again after an error.
type connection struct {
	address string
	open    *wire.Conn
}

func (c *connection) ask(ctx context.Context, timeout time.Duration, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if c.open == nil {
		nc, err := login.DialContext(ctx, c.address)
		if err != nil {
			return nil, err
		}
		c.open = wire.Over(nc, recoveryLimit)
	}
	open := c.open
	stop := context.AfterFunc(ctx, func() { _ = open.Close() })
	resp, err := open.Do(req)
	if !stop() || err != nil {
		c.close()
	}
	return resp, err
}

func (c *connection) close() {
	if c.open != nil {
		_ = c.open.Close()
		c.open = nil
	}
}

func metadataRequest(topic string) *kmsg.MetadataRequest {
	return &kmsg.MetadataRequest{Version: 8, Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
}

// writer is a producer for one partition without backoffs or cached leaders, so that its times are the cluster's.
type writer struct {
	topic     string
	partition int32
	acks      int16
	timeout   time.Duration
	// brokers are those that the writer uses.
	brokers []int32
	conns   map[int32]*connection
	asked   int
	// leader is 0 while it is not known. latest is the last leader that was known, and found is when the writer learned of it.
	leader, latest int32
	found          time.Time
}

func (c *cluster) newWriter(topic string, partition int, brokers []int32) *writer {
	w := &writer{topic: topic, partition: int32(partition), acks: -1, timeout: recoveryLimit, brokers: brokers, conns: map[int32]*connection{}}
	for _, id := range brokers {
		w.conns[id] = &connection{address: c.node(id).Addr}
	}
	return w
}

func (w *writer) close() {
	for _, c := range w.conns {
		c.close()
	}
}

var errNoLeader = errors.New("the partition has no leader among the writer's brokers")

// findLeader asks the next of the brokers.
func (w *writer) findLeader(ctx context.Context) error {
	w.asked++
	resp, err := w.conns[w.brokers[w.asked%len(w.brokers)]].ask(ctx, w.timeout, metadataRequest(w.topic))
	if err != nil {
		return err
	}
	for _, p := range resp.(*kmsg.MetadataResponse).Topics[0].Partitions {
		if p.Partition == w.partition && slices.Contains(w.brokers, p.Leader) {
			w.leader = p.Leader
			if p.Leader != w.latest {
				w.latest, w.found = p.Leader, time.Now()
			}
			return nil
		}
	}
	return errNoLeader
}

// write makes one attempt to write a record.
func (w *writer) write(ctx context.Context, value string) error {
	if w.leader == 0 {
		if err := w.findLeader(ctx); err != nil {
			return err
		}
	}
	batch := wire.NewBatch(time.Now().UnixMilli(), wire.Rec{Value: []byte(value)})
	resp, err := w.conns[w.leader].ask(ctx, w.timeout, &kmsg.ProduceRequest{
		Version: 8, Acks: w.acks, TimeoutMillis: 30_000,
		Topics: []kmsg.ProduceRequestTopic{{
			Topic: w.topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: w.partition, Records: batch.Bytes()}},
		}},
	})
	if err == nil {
		err = kerr.ErrorForCode(resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
	}
	if err != nil {
		w.leader = 0
	}
	return err
}

// writeSteadily writes ten records a second to each partition of a topic, through some brokers, until stop is called.
// It gives up on a response after a second. No two records of a partition have the same value.
func (c *cluster) writeSteadily(ctx context.Context, topic string, partitions int, brokers []int32) (stop func()) {
	return c.writeEvery(ctx, 100*time.Millisecond, topic, partitions, brokers)
}

// writeEvery is writeSteadily at any rate. A record's value is the time of its write, in Unix nanoseconds.
func (c *cluster) writeEvery(ctx context.Context, every time.Duration, topic string, partitions int, brokers []int32) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for partition := range partitions {
		running.Go(func() {
			w := c.newWriter(topic, partition, brokers)
			defer w.close()
			for w.timeout = time.Second; ctx.Err() == nil; _ = sleep(ctx, every) {
				_ = w.write(ctx, strconv.FormatInt(time.Now().UnixNano(), 10)) // the next record follows in any case
			}
		})
	}
	return func() {
		cancel()
		running.Wait()
	}
}

// readAll reads the committed records of a topic. It writes a last record to each partition, and waits until no open transaction hides it.
func (c *cluster) readAll(ctx context.Context, topic string, partitions int) (score.Topic, error) {
	var found score.Topic
	const last = "the last record"
	for partition := range partitions {
		w := c.newWriter(topic, partition, c.ids())
		defer w.close()
		if err := poll(ctx, 100*time.Millisecond, "a write", func(ctx context.Context) error { return w.write(ctx, last) }); err != nil {
			return found, err
		}
	}
	var readErr error
	err := poll(ctx, time.Second, "the end of transactions", func(ctx context.Context) error {
		var records []*kgo.Record
		if records, readErr = c.Read(ctx, harness.ReadOptions{Committed: true}, topic); readErr != nil {
			return nil // fails the trial at once
		}
		found.Values = harness.Values(records)
		for partition := range partitions {
			if !slices.Contains(found.Values[partition], last) {
				return fmt.Errorf("%s-%d lacks %s", topic, partition, last)
			}
			found.Values[partition] = slices.DeleteFunc(found.Values[partition], func(value string) bool { return value == last })
		}
		return nil
	})
	return found, errors.Join(err, readErr)
}
