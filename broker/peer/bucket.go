package peer

import (
	"context"

	"github.com/gregor-broker/gregor/broker/internal/relay"
	"github.com/gregor-broker/gregor/replication"
)

// These names let a node wire up replication through a bucket. A broker has one Relay, for its Peers and its handler.
type (
	Relay        = relay.Relay
	RelayOptions = relay.Options
	RelayReport  = relay.Report
)

// OpenRelay returns a relay whose Run the caller must call.
func OpenRelay(o RelayOptions) (*Relay, error) { return relay.Open(o) }

// relayModeFor returns what a request tells the leader about replication through the bucket.
func (l *Leader) relayModeFor(req *replication.FetchRequest) relay.Wish {
	switch bucket := l.conn.peers.opts.Relay; {
	case !req.ThroughBucket || bucket == nil:
		return 0
	case bucket.Usable():
		return relay.Wanted
	}
	return relay.Unavailable
}

// download replaces a response that has only a ticket. An error counts as a lost response, and says nothing about the connection.
func (l *Leader) download(ctx context.Context, resp *replication.FetchResponse) error {
	body, err := l.conn.peers.opts.Relay.Get(ctx, l.ticket, l.buf)
	if l.keep(body); err != nil {
		return err
	}
	return l.decode(body, resp)
}
