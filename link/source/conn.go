package source

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/peer"
	"github.com/gregor-broker/gregor/internal/apiname"
	"github.com/gregor-broker/gregor/protocol"
)

const (
	// connectTime bounds the way from the first packet to a known cluster.
	connectTime = 10 * time.Second
	// requestTimeout limits one request.
	requestTimeout = 30 * time.Second
	// maxResponseBytes allows for a full response, followed by the largest batch that Kafka accepts by default.
	maxResponseBytes = 256 << 20
	// maxEntries bounds a list of ACLs, users, quotas or groups.
	maxEntries = 1 << 21
	// maxKeys bounds the settings of one topic, and the parts of one quota.
	maxKeys = 1024
	// maxThrottle bounds a pause that the source asks for.
	maxThrottle = time.Minute
)

// endpoint is a broker, or a bootstrap server with the id anyBroker.
type endpoint struct {
	id      int32
	address string
}

const anyBroker = -1

// conn is one connection to a broker of the source. It belongs to one goroutine, and is not made
// again after an error.
type conn struct {
	endpoint
	socket   net.Conn
	wire     *peer.Conn
	versions versions
	// detach lets the connection outlive its tie to Source.Close.
	detach func() bool
	// earlierRejections counts the connections that the address had rejected when this connection was established.
	earlierRejections int
}

// connect returns a connection to the source, and to no other cluster.
func (s *Source) connect(ctx context.Context, to endpoint, clientID string) (_ *conn, err error) {
	if s.open.Err() != nil {
		return nil, ErrClosed
	}
	defer func() { s.noteRejection(to.address, err) }()
	ctx, cancel := s.limit(ctx, connectTime)
	defer cancel()
	socket, err := s.dial(ctx, "tcp", to.address)
	if err != nil {
		return nil, err
	}
	c := &conn{endpoint: to, socket: socket}
	c.detach = context.AfterFunc(s.open, func() { _ = socket.Close() })
	// The wire gets this one socket and cannot ask it whether it is stale. A socket that it made
	// by itself would not have been checked.
	unused := true
	c.wire = peer.New(peer.Options{
		Address: func(int32) (string, bool) { return to.address, true },
		Dial: func(context.Context, string, string) (net.Conn, error) {
			if !unused {
				return nil, net.ErrClosed
			}
			unused = false
			return struct{ net.Conn }{socket}, nil
		},
		RequestTimeout: requestTimeout, MaxAnswerBytes: maxResponseBytes,
	}).Conn(to.id, clientID)
	if err := s.greet(ctx, c); err != nil {
		c.close()
		return nil, fmt.Errorf("%s: %w", to.address, err)
	}
	c.earlierRejections = s.rejectionsOf(to.address)
	return c, nil
}

// greet learns the versions of a broker, and checks who it is.
func (s *Source) greet(ctx context.Context, c *conn) (err error) {
	if c.versions, err = c.askVersions(ctx); err != nil {
		return err
	}
	if c.versions[kmsg.Fetch].max < spoken[kmsg.Fetch].min {
		return ErrTooOld
	}
	return s.identify(ctx, c)
}

// identify checks that a connection leads to the source, and to the broker that it is meant for.
func (s *Source) identify(ctx context.Context, c *conn) error {
	m, err := c.metadata(ctx, []kmsg.MetadataRequestTopic{})
	if err != nil {
		return err
	}
	if err := s.admit(m.cluster); err != nil {
		return err
	}
	if c.id == anyBroker || m.brokers[c.id] == c.address {
		return nil
	}
	for _, address := range m.brokers {
		if address == c.address {
			return fmt.Errorf("%w: the address is no longer that of broker %d", kerr.BrokerNotAvailable, c.id)
		}
	}
	return nil
}

func (c *conn) close() {
	c.detach()
	_ = c.socket.Close()
}

// expires says that the broker is about to ask again who this is. A new connection tells it.
func (c *conn) expires() bool {
	s, ok := c.socket.(interface{ Stale() bool })
	return ok && s.Stale()
}

// ask sends req in the newest version that both sides speak. R is the type of its response. A broker that throttles holds back the
// next response by itself.
func ask[R kmsg.Response](ctx context.Context, c *conn, req kmsg.Request) (none R, _ error) {
	version, err := c.versions.common(kmsg.Key(req.Key()))
	if err != nil {
		return none, err
	}
	req.SetVersion(version)
	return exchange[R](ctx, c, req)
}

func exchange[R kmsg.Response](ctx context.Context, c *conn, req kmsg.Request) (none R, _ error) {
	frame, err := c.wire.Do(ctx, req, nil)
	if err != nil {
		if c.id == anyBroker && errors.Unwrap(err) != nil {
			err = errors.Unwrap(err) // it has no id to be named by
		}
		return none, err
	}
	_, body, err := protocol.ReadResponseHeader(frame, req.Key(), req.IsFlexible())
	if err != nil {
		return none, err
	}
	resp := req.ResponseKind().(R)
	return resp, decode(body, resp)
}

func decode(body []byte, resp kmsg.Response) error {
	if err := protocol.DecodeResponse(body, resp); err != nil {
		return malformed(resp, err.Error())
	}
	return nil
}

func malformed(resp kmsg.Response, reason string) error {
	return fmt.Errorf("%s: %w: %s", apiname.Of(resp.Key()), errMalformed, reason)
}

// orEmpty returns a nullable string, which is empty for null.
func orEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// explained returns the error for a code, with the source's message.
func explained(code int16, message *string) error {
	err := kerr.ErrorForCode(code)
	if err == nil || orEmpty(message) == "" {
		return err
	}
	return fmt.Errorf("%w (%.200q)", err, *message)
}

func hostPort(host string, port int32) string { return net.JoinHostPort(host, strconv.Itoa(int(port))) }
