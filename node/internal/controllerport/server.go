package controllerport

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/handler"
	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/protocol"
)

// maxControllerRequest bounds a request to a controller: what one transaction of
// the metadata takes, many times over.
const maxControllerRequest = 16 << 20

// responseTimeout is how long the other end may take to read a response.
const responseTimeout = 10 * time.Second

// Server speaks Kafka's protocol at a controller's port. It handles the requests of other nodes
// to the active controller, and the requests of tools that administer the cluster without
// a broker (KIP-919). One goroutine accepts connections, and each connection has a goroutine that
// responds in order. A response is sent within the timeout that its request names (controller.Answer
// enforces the timeout), and a connection that does not read the response is closed.
type Server struct {
	listener net.Listener
	// name is the listener's in the configuration.
	name     string
	handlers *handler.Broker
	wg       sync.WaitGroup
	ctx      context.Context //nolint:containedctx // the server's life
	cancel   context.CancelFunc
	conns    connSet
	offers   Offers
}

// Offers takes over the connections that brokers open for a controller's own calls; see package reversedial.
type Offers interface {
	IsOffer(clientID string) bool
	Keep(ctx context.Context, clientID string, conn *secure.Admitted) (wasTaken bool)
}

// Serve starts to handle the requests that arrive at l.
func Serve(l net.Listener, name string, handlers *handler.Broker, offers Offers) *Server {
	s := &Server{listener: l, name: name, handlers: handlers, offers: offers}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.wg.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return // closed
			}
			if !s.conns.add(c) {
				return
			}
			s.wg.Go(func() { s.serve(c) })
		}
	})
	return s
}

// Close closes the listener and all connections, and waits for their goroutines.
func (s *Server) Close() {
	_ = s.listener.Close()
	s.conns.close() // first, or the requests under way would get a timeout, which clients do not retry
	s.cancel()
	s.wg.Wait()
}

// controllerClient is who is at the other end of a connection.
type controllerClient struct {
	info handler.ConnInfo
	who  auth.Principal
	// admitted is nil where nobody looked who connects.
	admitted *secure.Admitted
}

// logsInAgain is as secure.Admitted's.
func (c *controllerClient) logsInAgain(frame []byte) (taken bool, err error) {
	if c.admitted != nil {
		taken, err = c.admitted.LogsInAgain(frame)
		c.who = c.admitted.Who
		c.info.Groups = c.admitted.Groups()
	}
	return taken, err
}

func (s *Server) client(c net.Conn) *controllerClient {
	o := &controllerClient{who: auth.Anonymous}
	o.info = handler.ConnInfo{Listener: s.name}
	if a, ok := c.(*secure.Admitted); ok {
		o.who, o.admitted = a.Who, a
		o.info.Groups = a.Groups()
		o.info.FromNodes = a.Node
	}
	o.info.Principal = o.who.String()
	if tcp, ok := c.RemoteAddr().(*net.TCPAddr); ok {
		o.info.Address = tcp.AddrPort().Addr().Unmap()
		o.info.RemoteHost = o.info.Address.String()
	}
	return o
}

func (s *Server) serve(c net.Conn) {
	handedOver := false
	defer func() {
		if !handedOver {
			_ = c.Close()
		}
		s.conns.drop(c)
	}()
	client := s.client(c)
	r := bufio.NewReader(c)
	for {
		frame, err := ReadRequest(r)
		if err != nil || c.SetWriteDeadline(time.Now().Add(responseTimeout)) != nil {
			return
		}
		if taken, err := client.logsInAgain(frame); err != nil {
			return
		} else if taken {
			continue
		}
		if isAbandoned(c, frame) {
			return
		}
		response, err := s.handle(client, frame)
		if err != nil {
			return // what cannot be understood cannot be answered
		}
		if clientID, ok := s.authorizedOffer(frame, response); ok && client.admitted != nil {
			handedOver = s.offers.Keep(s.ctx, clientID, client.admitted)
			return
		}
		if err := c.SetWriteDeadline(time.Now().Add(responseTimeout)); err != nil {
			return
		}
		if _, err := c.Write(response); err != nil {
			return
		}
	}
}

// authorizedOffer recognizes an offer that has passed the authorization of Envelope requests. response begins with its size.
func (s *Server) authorizedOffer(frame, response []byte) (clientID string, ok bool) {
	h, _, err := protocol.ReadHeader(frame)
	if err != nil || h.Key != int16(kmsg.Envelope) || !s.offers.IsOffer(h.ClientID) {
		return "", false
	}
	var resp kmsg.EnvelopeResponse
	_, err = protocol.ReadResponse(response[4:], &resp)
	return h.ClientID, err == nil && resp.ErrorCode == 0
}

// isAbandoned reports whether a frame is the call of a node that has given up. A call's timeout counts from when the call is
// read, so a controller that has hung would otherwise carry out expired calls, even after the calls that replaced them.
func isAbandoned(c net.Conn, frame []byte) bool {
	h, _, err := protocol.ReadHeader(frame)
	return err == nil && h.Key == int16(kmsg.Envelope) && !rpc.Quiet(c)
}

// ReadRequest reads one frame. Memory is taken as it arrives.
func ReadRequest(r io.Reader) ([]byte, error) {
	var head [4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, err
	}
	size := int64(int32(binary.BigEndian.Uint32(head[:])))
	if size < 0 || size > maxControllerRequest {
		return nil, fmt.Errorf("a request of %d bytes", size)
	}
	frame, err := io.ReadAll(io.LimitReader(r, size))
	if err == nil && int64(len(frame)) < size {
		err = io.ErrUnexpectedEOF
	}
	return frame, err
}

var errNotServed = errors.New("not served by a controller")

func (s *Server) handle(c *controllerClient, frame []byte) ([]byte, error) {
	h, body, err := protocol.ReadHeader(frame)
	if err != nil {
		return nil, err
	}
	api := s.handlers.API(h.Key)
	if api == nil || !api.Serves(h.Version) {
		if h.Key != int16(kmsg.ApiVersions) {
			return nil, errNotServed
		}
		return protocol.AppendResponse(nil, h.CorrelationID, handler.UnsupportedApiVersions(s.handlers)), nil
	}
	r := s.handlers.NewRequest()
	defer r.Release()
	r.Header, r.Conn, r.Principal, r.Ctx, r.Draining = h, &c.info, c.who, s.ctx, s.ctx
	if err := api.Decode(r, body); err != nil {
		return nil, err
	}
	resp, err := api.Handle(s.handlers, r)
	if err != nil {
		return nil, err
	}
	return protocol.AppendResponse(nil, h.CorrelationID, resp), nil
}
