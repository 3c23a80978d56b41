package reversedial

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node/internal/controllerport"
	"github.com/gregor-broker/gregor/protocol"
)

const (
	dialTimeout = 5 * time.Second
	// silenceLimit is how long a broker keeps a spare connection on which the controller sends nothing.
	silenceLimit = 3 * spareInterval
	// The pause after a failed offer grows from firstPause to longestPause. It stays at activePause while the active controller
	// cannot be reached, because that controller's heartbeats wait for a connection.
	firstPause, activePause, longestPause = 10 * time.Millisecond, time.Second, 10 * time.Second
)

var errDeclined = errors.New("the controller does not accept this broker as a node")

// Broker offers connections to the separate controllers, and serves those that they take. It has one goroutine for each controller, and
// one for each taken connection.
type Broker struct {
	Cluster interface {
		Image() *metadata.Image
		Await(ctx context.Context, done func(*metadata.Image) bool) error
	}
	Process metadata.ID
	// Dial connects to a controller listener.
	Dial DialFunc
	// Answer responds to a call. The broker trusts a controller for all metadata, so its calls need no further permission.
	Answer func(ctx context.Context, message []byte) []byte
	Log    zerolog.Logger
}

// Run returns when ctx has ended and all connections are closed.
func (b *Broker) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	serve := func(conn net.Conn) { running.Go(func() { b.serve(ctx, conn) }) }
	offers := map[string]context.CancelFunc{}
	defer func() {
		for _, stop := range offers {
			stop()
		}
	}()
	for {
		addresses := separateControllers(b.Cluster.Image())
		for address, stop := range offers {
			if !slices.Contains(addresses, address) {
				stop()
				delete(offers, address)
			}
		}
		for _, address := range addresses {
			if offers[address] == nil {
				offering, stop := context.WithCancel(ctx)
				offers[address] = stop
				running.Go(func() { b.keepOffering(offering, address, serve) })
			}
		}
		if b.Cluster.Await(ctx, func(img *metadata.Image) bool { return !slices.Equal(separateControllers(img), addresses) }) != nil {
			return
		}
	}
}

// separateControllers includes the standbys, which ask brokers about a silent controller. The active controller may not be registered yet.
func separateControllers(img *metadata.Image) (addresses []string) {
	for _, c := range img.Controllers() {
		if img.Broker(c.ID) == nil {
			addresses = append(addresses, net.JoinHostPort(c.Host, strconv.Itoa(int(c.Port))))
		}
	}
	if b := img.Broker(img.ControllerID()); img.ControllerAddress() != "" && (b == nil || b.Incarnation != img.ControllerIncarnation()) {
		addresses = append(addresses, img.ControllerAddress())
	}
	return addresses
}

// keepOffering keeps a spare connection at one controller. An election ends a pause, because the controller may be the new active one.
func (b *Broker) keepOffering(ctx context.Context, address string, serve func(net.Conn)) {
	pause := backoff.Backoff{First: firstPause, Longest: longestPause}
	for ctx.Err() == nil {
		fence := b.Cluster.Image().ControllerFence()
		conn, err := b.offer(ctx, address, pause.Reset)
		if err == nil {
			serve(conn)
			continue
		}
		b.Log.Debug().Err(err).Str("address", address).Msg("cannot keep a connection open for the calls of a controller")
		wait := pause.Next()
		if address == b.Cluster.Image().ControllerAddress() && !errors.Is(err, errDeclined) {
			wait = min(wait, activePause)
		}
		sameTerm, stop := rpc.While(ctx, b.Cluster.Await, func(img *metadata.Image) bool { return img.ControllerFence() == fence })
		_ = backoff.Sleep(sameTerm, wait)
		stop()
	}
}

// offer returns a connection once the controller has taken it. It calls accepted while the controller keeps the connection.
func (b *Broker) offer(ctx context.Context, address string, accepted func()) (net.Conn, error) {
	dialing, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := b.Dial(dialing, "tcp", address)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	format := kmsg.NewRequestFormatter(kmsg.FormatterClientID(offerPrefix + metadata.FormatID(b.Process)))
	_, err = conn.Write(format.AppendRequest(nil, kmsg.NewPtrEnvelopeRequest(), 1))
	for word := make([]byte, 1); err == nil; {
		_ = conn.SetReadDeadline(time.Now().Add(silenceLimit)) // the read reports a closed connection
		switch _, err = io.ReadFull(conn, word); {
		case err != nil:
		case word[0] == spare:
			accepted()
		case word[0] == taken:
			_ = conn.SetReadDeadline(time.Time{})
			return conn, nil
		default:
			err = errDeclined
		}
	}
	_ = conn.Close()
	return nil, err
}

// serve responds to a controller's requests until the connection ends.
func (b *Broker) serve(ctx context.Context, conn net.Conn) {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	for {
		frame, err := controllerport.ReadRequest(conn)
		if err == nil {
			frame, err = b.respond(ctx, frame)
		}
		if err == nil {
			_, err = conn.Write(frame)
		}
		if err != nil {
			return
		}
	}
}

// respond serves calls, and the ApiVersions request with which nodes open some connections. Nobody reads the versions.
func (b *Broker) respond(ctx context.Context, frame []byte) ([]byte, error) {
	h, body, err := protocol.ReadHeader(frame)
	if err != nil {
		return nil, err
	}
	req, err := protocol.Decode(h.Key, h.Version, body)
	if err != nil {
		return nil, err
	}
	switch req := req.(type) {
	case *kmsg.EnvelopeRequest:
		return protocol.AppendResponse(nil, h.CorrelationID, &kmsg.EnvelopeResponse{ResponseData: b.Answer(ctx, req.RequestData)}), nil
	case *kmsg.ApiVersionsRequest:
		return protocol.AppendResponse(nil, h.CorrelationID, req.ResponseKind()), nil
	}
	return nil, errors.ErrUnsupported
}
