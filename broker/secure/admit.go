package secure

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/protocol"
)

// Admitted is a connection whose other end is known. What it says first was read
// already, and is read again.
type Admitted struct {
	net.Conn
	// First are the first bytes behind all that was about who it is.
	First [4]byte
	// Who is at the other end; Anonymous where the listener asks for nothing.
	Who auth.Principal
	// Node says that it proved to be a node. Admit sets it for this node's own login.
	Node bool
	// LoginMissing says that the listener has SASL and the other end skipped it. The caller
	// must reject the connection.
	LoginMissing bool
	// AlsoAnonymous says that it showed a certificate where none is asked for, and would have been
	// anonymous without.
	AlsoAnonymous bool

	// While reports whether the reason for its admission still holds. The connection fails when it
	// does not. It may be nil.
	While func() bool

	left []byte
	// session is nil where the connection is in clear.
	session *Session
}

var errRightLost = errors.New("the other end has lost the permission for this connection")

func (a *Admitted) Read(p []byte) (int, error) {
	if len(a.left) > 0 {
		n := copy(p, a.left)
		a.left = a.left[n:]
		return n, nil
	}
	n, err := a.Conn.Read(p)
	if a.While != nil && !a.While() {
		return 0, errRightLost
	}
	return n, err
}

// Write ends a watch of the metadata store once the peer has lost its permission, because a watch
// continues without requests. A Kafka protocol request still gets its response, including the
// request that revoked the permission.
func (a *Admitted) Write(p []byte) (int, error) {
	if a.While != nil && a.ForStore() && !a.While() {
		return 0, errRightLost
	}
	return a.Conn.Write(p)
}

// NetConn returns the connection below, as the method of tls.Conn does.
func (a *Admitted) NetConn() net.Conn { return a.Conn }

// Expired says that the other end had to prove again who it is.
func (a *Admitted) Expired() bool {
	return a.session != nil && !a.session.until.IsZero() && time.Now().After(a.session.until)
}

// Groups are those of the other end's latest OAuth token.
func (a *Admitted) Groups() auth.Groups {
	if a.session == nil {
		return auth.Groups{}
	}
	return a.session.groups
}

// ForStore says that the other end speaks HTTP. Kafka's requests begin with the upper byte of a length.
func (a *Admitted) ForStore() bool { return a.First[0] != 0 }

// LogsInAgain handles a Kafka protocol frame if the frame is part of a re-authentication (KIP-368).
// An error ends the connection: authentication failed, or the previous session has expired.
func (a *Admitted) LogsInAgain(frame []byte) (taken bool, err error) {
	if a.session == nil {
		return false, nil
	}
	if !a.session.Bare() && len(frame) < smallestRequest {
		return false, io.ErrUnexpectedEOF
	}
	if taken, err = a.session.Takes(frame, time.Now()); !taken {
		return false, err
	}
	err = a.stepSASL(a.session, frame)
	a.Who = a.session.who // the same principal, but it may have come by a token
	return true, err
}

// smallestRequest has a key, a version and a correlation id.
const smallestRequest = 8

// recordHandshake is the first byte of a TLS connection.
const recordHandshake = 0x16

// Admit waits until the peer is identified, on a port that serves several protocols.
// A Kafka protocol client may have to authenticate with SASL; other clients are identified by
// certificates, or have authenticated earlier. l may be nil. The caller sets the
// connection's deadline. versions is as in Begin.
func (l *Listener) Admit(conn net.Conn, versions func(protocol.Header, []byte) (kmsg.Response, error)) (*Admitted, error) {
	a := &Admitted{Conn: conn, Who: auth.Anonymous}
	if l == nil {
		return a, a.peek()
	}
	if l.tls != nil && l.clearToo {
		if err := a.peek(); err != nil {
			return nil, err
		}
		if a.First[0] != recordHandshake {
			a.Node = true // the time of the change: as before it
			return a, nil
		}
		conn = &Admitted{Conn: conn, left: a.left}
	}
	s, conn := l.Begin(conn, versions)
	if err := s.Open(conn); err != nil {
		return nil, err
	}
	a.Conn, a.left = conn, nil
	if err := a.peek(); err != nil {
		return nil, err
	}
	if s.stage != known && a.First[0] == 0 {
		if err := a.converse(s); err != nil {
			return nil, err
		}
	}
	if s.stage != known && l.clearToo {
		a.Node = true // like a connection in clear
		return a, nil
	}
	own, _ := l.OwnLogins()
	a.LoginMissing = s.stage != known
	a.Node = !a.LoginMissing && slices.Contains(own, s.who.String())
	a.Who, a.session = s.who, s
	a.AlsoAnonymous = l.sasl == nil && !s.who.Is(auth.Anonymous) && l.tls.onlyInvites()
	return a, nil
}

// Certificate is the distinguished name that the other end showed, verified or not, for logs.
func (a *Admitted) Certificate() string {
	if c, ok := a.Conn.(*Conn); ok && len(c.ConnectionState().PeerCertificates) > 0 {
		return subjectOf(c.ConnectionState().PeerCertificates[0])
	}
	return ""
}

func (a *Admitted) peek() error {
	_, err := io.ReadFull(a, a.First[:])
	a.left = a.First[:]
	return err
}

// converse goes through SASL, and waits for the first bytes after it. Where the login may be skipped, a request ends it too.
func (a *Admitted) converse(s *Session) error {
	for s.stage != known {
		var head [4]byte
		if _, err := io.ReadFull(a, head[:]); err != nil {
			return err
		}
		size := int64(int32(binary.BigEndian.Uint32(head[:])))
		if size < 0 || size > int64(s.Most()) {
			return fmt.Errorf("%w: a frame of %d bytes", ErrRefused, size)
		}
		frame, err := io.ReadAll(io.LimitReader(a, size))
		if err != nil {
			return err
		}
		if int64(len(frame)) < size || !s.Bare() && size < smallestRequest {
			return io.ErrUnexpectedEOF
		}
		if s.l.clearToo && s.stage < chosen && !slices.Contains([]int16{keyVersions, keyHandshake}, int16(binary.BigEndian.Uint16(frame))) {
			a.First, a.left = head, append(head[:], frame...)
			return nil
		}
		if err := a.stepSASL(s, frame); err != nil {
			return err
		}
	}
	return a.peek()
}

// stepSASL performs one step of the SASL exchange.
func (a *Admitted) stepSASL(s *Session, frame []byte) error {
	response, err := s.Answer(frame, time.Now())
	if errors.Is(err, ErrRefused) {
		time.Sleep(s.Delay()) //nolint:forbidigo // guessing takes time
	}
	if len(response) > 0 {
		if _, werr := a.Write(response); err == nil {
			err = werr
		}
	}
	return err
}
