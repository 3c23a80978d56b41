package cluster

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/brokertest"
	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
)

func TestDistanceKnowsOnlyASendBufferThatApplies(t *testing.T) {
	t.Parallel()
	for want, b := range map[int]*brokertest.Broker{
		0:      brokertest.Start(t),
		102400: brokertest.Start(t, brokertest.With("socket.send.buffer.bytes", "102400")),
	} {
		s := openSource(t, source.Options{Servers: []string{b.Addr()}})
		if got := must(s.Distance(t.Context(), must(s.Refresh(t.Context())).Brokers[0])); got.SendBuffer != want {
			t.Errorf("got %+v, want a buffer of %d", got, want)
		}
	}
}

// countingConn counts the requests, each of which is one write.
type countingConn struct {
	net.Conn
	requests *atomic.Int32
}

func (c countingConn) Write(p []byte) (int, error) {
	c.requests.Add(1)
	return c.Conn.Write(p)
}

func TestBoundsOfOneResponseShareTheirRequests(t *testing.T) {
	t.Parallel()
	const partitions = 20
	ctx, b := t.Context(), brokertest.Start(t)
	b.CreateTopic("orders", partitions)
	produceAtSource(t, sourceClient(t, b), "orders", 3)
	var requests atomic.Int32
	s := openSource(t, source.Options{Servers: []string{b.Addr()}, Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		return countingConn{conn, &requests}, err
	}})
	orders := must(s.Refresh(ctx)).Topics["orders"]
	l := s.Leader(orders.Partitions[0].Leader, "copier")
	defer l.Close()
	req := &replication.FetchRequest{MaxBytes: 1 << 20}
	for index := range int32(partitions) {
		req.Partitions = append(req.Partitions, readFrom(metadata.PartitionID{Topic: orders.ID, Partition: index}, 100, -1).Partitions...)
	}
	for _, wantEnd := range []int64{3, 4} { // each fetch begins anew
		var resp replication.FetchResponse
		must(0, l.Fetch(ctx, req, &resp))
		requests.Store(0)
		for _, got := range resp.Partitions {
			_, end, err := l.Bounds(ctx, replication.BoundsRequest{Topic: "orders", Partition: got.Partition})
			if !errors.Is(got.Err, kerr.OffsetOutOfRange) || err != nil || got.Partition == 0 && end != wantEnd {
				t.Errorf("partition %d: fetched with %v, and ends at %d with %v", got.Partition, got.Err, end, err)
			}
		}
		if n := requests.Load(); len(resp.Partitions) != partitions || n > 3 {
			t.Errorf("%d partitions took %d requests", len(resp.Partitions), n)
		}
		produceAtSource(t, sourceClient(t, b), "orders", 1)
	}
}
