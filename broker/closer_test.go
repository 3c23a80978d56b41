package broker

import (
	"net"
	"runtime"
	"testing"
)

// Only a close by the peer may disconnect a member of a group.
func TestWhoClosedAConnection(t *testing.T) {
	t.Parallel()
	type ends struct {
		b      *testBroker
		client *client
		server *conn
	}
	longPoll := func(e ends) {
		poll := fetchRequest(18)
		poll.MaxWaitMillis = 600_000
		addFetch(poll, "t", e.b.createTopic("t", 1, nil), 0, 0)
		e.client.send(e.client.frame(poll))
		await(e.client.t, e.server.busy)
	}
	for name, c := range map[string]struct {
		end func(ends)
		// unread says that the connection still waits in a request.
		unread, byPeer bool
		// asksOnce says that the connection carries a single request.
		asksOnce bool
	}{
		"the client closes":                        {end: func(e ends) { _ = e.client.Close() }, byPeer: true},
		"the client closes after its only request": {asksOnce: true, end: func(e ends) { _ = e.client.Close() }},
		"the client resets": {byPeer: true, end: func(e ends) {
			_ = e.client.Conn.(*net.TCPConn).SetLinger(0)
			_ = e.client.Close()
		}},
		"the client closes within a frame": {byPeer: true, end: func(e ends) {
			e.client.send(e.client.frame(apiVersionsRequest(3))[:10])
			_ = e.client.Close()
		}},
		"the client closes during a long poll": {unread: true, byPeer: runtime.GOOS == "linux", end: func(e ends) {
			longPoll(e)
			_ = e.client.Close()
		}},
		"the broker rejects a frame": {end: func(e ends) {
			e.client.send([]byte{0xff, 0xff, 0xff, 0xff})
			e.client.expectClosed()
			_ = e.client.Close()
		}},
		"the broker makes room": {end: func(e ends) { e.server.abort() }},
		"the broker ends a hanging request before the client closes": {unread: true, end: func(e ends) {
			longPoll(e)
			e.b.s.CloseHanging()
			e.client.expectClosed()
			_ = e.client.Close()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := ends{b: startBroker(t, nil)}
			e.client = e.b.dialAs("kgo")
			if !c.asksOnce {
				e.client.ask(apiVersionsRequest(3))
			}
			e.b.s.mu.Lock()
			for only := range e.b.s.conns {
				e.server = only
			}
			e.b.s.mu.Unlock()
			await(t, func() bool { return !e.server.busy() })
			if e.server.closedByPeer() {
				t.Fatal("an open connection counts as closed")
			}

			c.end(e)
			if !c.unread {
				await(t, func() bool { return e.server.ownCtx.Err() != nil })
			} else if runtime.GOOS == "linux" {
				await(t, e.server.HungUp)
			}
			if got := e.server.closedByPeer(); got != c.byPeer {
				t.Errorf("closed by the peer: %v", got)
			}
		})
	}
}
