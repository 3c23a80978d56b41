package oncluster

import (
	"context"
	"net"
	"sync/atomic"
	"testing"

	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/metadata"
)

func TestConnectionsAreReusedOnRequest(t *testing.T) {
	n, _ := threeBrokers(t)
	var dials atomic.Int32
	s := open(t, source.Options{Servers: []string{"bootstrap:9092"}, Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
		dials.Add(1)
		return n.dial(ctx, network, address)
	}})
	must(s.Refresh(t.Context()))
	connectionsOfThreeQuestions := func() int32 {
		dials.Store(0)
		for range 3 {
			must(0, s.Ends(t.Context(), []metadata.PartitionID{orders0})[orders0].Err)
		}
		return dials.Load()
	}
	stop := s.ReuseConnections()
	reused := connectionsOfThreeQuestions()
	stop()
	if afterwards := connectionsOfThreeQuestions(); reused != 1 || afterwards != 3 {
		t.Errorf("%d connections with reuse, and %d afterwards", reused, afterwards)
	}
}
