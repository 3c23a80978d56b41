// Package reversedial lets a separate controller call brokers without connecting to them. As in KRaft, such a controller's file need
// not have the name, the trust store or the password of the brokers' listener.
//
// Each broker keeps one spare connection to each separate controller ([Broker]), with the TLS and SASL of the controller listener.
// Where the controller would dial, it takes the spare ([Controller]). From then on the controller sends the requests on that connection,
// and the broker opens another spare. Pools, deadlines and the calls themselves are the same as between other nodes.
//
// A broker offers a connection with an empty Envelope request, whose client id names the broker's process. The request is authorized
// like any call of a node. The controller responds with single bytes: spare once a second, and at last taken. A controller that rejects
// the request sends an ordinary response, which begins with the byte 0.
package reversedial

import (
	"context"
	"net"
	"time"
)

const (
	offerPrefix  = "gregor-offer-"
	spare, taken = 's', 't'
	// spareInterval lets both ends notice a spare connection that no longer works.
	spareInterval = time.Second
)

// DialFunc is the DialContext of a net.Dialer.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)
