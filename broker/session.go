package broker

import (
	"errors"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/handler"
	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/internal/loglimit"
	"github.com/gregor-broker/gregor/protocol"
)

// open does what comes before the first request: the TLS handshake. Shutdown may
// end it as it ends a wait for a request.
func (c *conn) open() error {
	c.idle.Store(true)
	err := c.session.OpenWithin(c.s.draining, c.nc, secure.HandshakeTime)
	c.idle.Store(false)
	if err == nil {
		err = c.nc.SetDeadline(time.Time{})
	}
	if c.s.draining.Err() != nil {
		return errDraining
	}
	if err != nil {
		return c.rejected(err)
	}
	c.know()
	return nil
}

// know takes over who the client is. Who proved that is trusted with large frames.
func (c *conn) know() {
	c.info.Groups = c.session.Groups() // a new token of the same principal may have other groups
	if who := c.session.Principal(); who != c.principal {
		c.principal, c.info.Principal = who, who.String()
		c.trusted = true
		c.info.Meter.Identify(c.info.Principal, c.announcedID) // a leaked connection may never send a request
	}
}

// authenticate answers a frame that is about who the client is. It is done with it
// where the frame is not a request for the handlers.
func (c *conn) authenticate(frame []byte) (done bool, err error) {
	now := c.s.o.Handler.Now()
	if done, err = c.session.Takes(frame, now); !done || err != nil {
		return done, err
	}
	response, err := c.session.Answer(frame, now)
	if errors.Is(err, secure.ErrRefused) {
		c.mute(c.session.Delay())
	}
	if response != nil {
		c.sender.begin(len(response))
		werr := c.sender.write(append(c.sender.out.b[:0], response...), false)
		c.sender.end()
		if err == nil {
			err = werr
		}
	}
	if err != nil {
		return true, c.rejected(err)
	}
	c.know()
	c.reader.lastRequest = time.Now()
	return true, nil
}

// rejected tells of a client that did not prove who it is.
func (c *conn) rejected(err error) error {
	if errors.Is(err, secure.ErrRefused) || errors.Is(err, secure.ErrHandshake) {
		log := loglimit.WithInfo(c.s.o.Log)
		log.Info().Err(err).Str("listener", c.info.Listener).Str("client", c.info.RemoteHost).Msg("failed authentication")
		c.noteFailedLogin(err)
	}
	return err
}

// noteAbandonedLogin reports a client that has hung up on hearing that its token is invalid, before the end of the exchange.
func (c *conn) noteAbandonedLogin() {
	if c.session != nil {
		_ = c.rejected(c.session.TokenRejection()) // returns its argument
	}
}

// unauthenticatedVersions responds to ApiVersions for a client that has not authenticated yet.
func (c *conn) unauthenticatedVersions(h protocol.Header, body []byte) (kmsg.Response, error) {
	if c.origin == originUnknown {
		c.announcedID = h.ClientID
		c.learnOrigin(&h)
	}
	b := c.s.o.Handler
	api := b.API(keyApiVersions)
	if !api.Serves(h.Version) {
		return handler.UnsupportedApiVersions(b), nil
	}
	r := b.NewRequest()
	defer r.Release()
	r.Header, r.Conn, r.Principal, r.Ctx, r.Draining = h, &c.info, c.principal, c.s.ctx, c.s.draining
	if err := api.Decode(r, body); err != nil {
		return nil, err
	}
	return api.Handle(b, r)
}

// heldBack delays the end of a connection whose client sent too much before it was
// known.
func (c *conn) heldBack(err error) error {
	if errors.Is(err, errFrameSize) && c.isUnauthenticated() {
		c.mute(c.session.Delay())
	}
	return err
}

// unauthenticatedIdle is how long a client may be idle before it has authenticated.
const unauthenticatedIdle = 30 * time.Second

// isUnauthenticated reports whether the client has yet to authenticate.
func (c *conn) isUnauthenticated() bool { return c.session != nil && c.session.Most() > 0 }

// maxIdle is how long the connection may wait for the next request, 0 or less for
// ever.
func (c *conn) maxIdle() time.Duration {
	idle := c.s.o.MaxIdle
	if c.isUnauthenticated() && (idle <= 0 || idle > unauthenticatedIdle) {
		return unauthenticatedIdle
	}
	return idle
}

// abort closes the connection from another goroutine, whatever the connection is doing.
func (c *conn) abort() {
	c.closer.noteBroker()
	_ = c.socket().Close()
}

// socket is the connection below TLS. Other goroutines may close it.
func (c *conn) socket() net.Conn {
	if t, ok := c.nc.(*secure.Conn); ok {
		return t.Below()
	}
	return c.nc
}
