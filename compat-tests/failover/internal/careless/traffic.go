package careless

import (
	"context"
	"errors"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/compat-tests/wire"
)

// largeRecords has twelve producers send two records of 10 MB each, at 1 MB/s.
func largeRecords(ctx context.Context, t Target, tally *Tally) error {
	batch := batchOf(10_000_000).Bytes()
	tally.spread(ctx, 12, 24, slowly(t.dial, 1_000_000), func(c *wire.Conn, _ int) error { return t.produce(c, batch, 1) })
	return nil
}

// handshakeStorm opens 3,000 TLS connections at once, and logs in on each.
func handshakeStorm(ctx context.Context, t Target, tally *Tally) error {
	tally.spread(ctx, 3000, 3000, t.dialTLS, func(c *wire.Conn, _ int) error { return logIn(c) })
	return nil
}

// slowConsumers has 600 consumers fetch a batch of 1.5 MB with TLS, at 100 KB/s.
func slowConsumers(ctx context.Context, t Target, tally *Tally) error {
	const size = 1_500_000 // more than the sockets' buffers hold
	producer, err := wire.Dial(t.Address)
	if err != nil {
		return err
	}
	defer producer.Close()
	if err := t.produce(producer, batchOf(size).Bytes(), 1); err != nil {
		return err
	}
	fetch := &kmsg.FetchRequest{Version: 11, ReplicaID: -1, MaxBytes: 50 << 20, SessionEpoch: -1, Topics: []kmsg.FetchRequestTopic{{
		Topic: t.Topic, Partitions: []kmsg.FetchRequestTopicPartition{{CurrentLeaderEpoch: -1, PartitionMaxBytes: 1 << 20}},
	}}}
	tally.spread(ctx, 600, 600, slowly(t.dialTLS, 100_000), func(c *wire.Conn, _ int) error {
		if err := errors.Join(logIn(c), c.Send(fetch)); err != nil {
			return err
		}
		n, err := c.Discard()
		if err == nil && n < size {
			return errors.New("the response lacks the batch")
		}
		return err
	})
	return nil
}

func slowly(dial dialer, bytesPerSecond int) dialer {
	return func(ctx context.Context) (net.Conn, error) {
		conn, err := dial(ctx)
		return slowLink{conn, bytesPerSecond}, err
	}
}

type slowLink struct {
	net.Conn
	bytesPerSecond int
}

func (l slowLink) carry(bytes int) {
	time.Sleep(time.Duration(bytes) * time.Second / time.Duration(l.bytesPerSecond)) //nolint:forbidigo // the delay is the purpose
}

func (l slowLink) Read(p []byte) (int, error) {
	n, err := l.Conn.Read(p)
	l.carry(n)
	return n, err
}

func (l slowLink) Write(p []byte) (written int, err error) {
	for piece := range slices.Chunk(p, l.bytesPerSecond/10) {
		l.carry(len(piece))
		n, err := l.Conn.Write(piece)
		written += n
		if err != nil {
			return written, err
		}
	}
	return written, nil
}
