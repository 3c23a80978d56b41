package cluster

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/metadata"
)

func TestQueriesReuseTheirConnection(t *testing.T) {
	for name, tc := range map[string]struct {
		// meanwhile gets the connection of the first query.
		meanwhile func(*sourceNetwork, net.Conn)
		idle      time.Duration
		wantDials int
	}{
		"at once":             {},
		"after a minute":      {idle: time.Minute},
		"after three minutes": {idle: 3 * time.Minute, wantDials: 1},
		"after a restart":     {meanwhile: func(_ *sourceNetwork, c net.Conn) { _ = c.Close() }, idle: time.Second, wantDials: 1},
		"after a firewall has dropped it": {meanwhile: func(n *sourceNetwork, _ net.Conn) {
			reachable := *n.at["a"]
			n.at["a"].paused, n.at["a"] = true, &reachable
		}, idle: time.Second, wantDials: 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, _ := threeBrokers(t)
				var dialed []net.Conn
				s := openSource(t, source.Options{Servers: []string{"bootstrap:9092"}, Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
					dialed = append(dialed, must(n.dial(ctx, network, address)))
					return dialed[len(dialed)-1], nil
				}})
				query := func() { must(0, s.Ends(t.Context(), []metadata.PartitionID{orders0})[orders0].Err) }
				query()
				before := len(dialed)
				if tc.meanwhile != nil {
					n.change(func() { tc.meanwhile(n, dialed[before-1]) })
				}
				time.Sleep(tc.idle)
				if query(); len(dialed)-before != tc.wantDials {
					t.Errorf("%d new connections, want %d", len(dialed)-before, tc.wantDials)
				}
			})
		})
	}
}
