package secure

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/tokensource"
	"github.com/gregor-broker/gregor/protocol"
)

// Dialer connects to other nodes, as a client of a listener that all of them have.
type Dialer struct {
	// ClearToo continues without a login, or without TLS and a login, if the peer has another protocol.
	ClearToo bool
	// Log receives messages about renewed certificates and about nodes that reject this node.
	Log zerolog.Logger
	// below makes the connections; a net.Dialer unless set.
	below DialFunc
	tls   *TLS
	// warned has, by address, when a refusal was logged last.
	warned    sync.Map
	mechanism string
	login     func(context.Context) (auth.Client, error)
}

// NewDialer reads how nodes connect to a listener. own is this node's listener of
// that name, nil where it has none; the key names the SASL mechanism between nodes.
func NewDialer(v *config.Values, listener, protocol, mechanismKey string, own *Listener) (*Dialer, error) {
	d := &Dialer{}
	var err error
	if protocol == "SSL" || protocol == "SASL_SSL" {
		if own != nil {
			d.tls = own.tls
		} else if d.tls, err = newTLS(v, listener, protocol == "SASL_SSL", false, false); err != nil {
			return nil, err
		}
	}
	if protocol != "SASL_PLAINTEXT" && protocol != "SASL_SSL" {
		return d, nil
	}
	d.mechanism = strings.ToUpper(v.String(mechanismKey))
	if own != nil && own.sasl.find(d.mechanism) == nil {
		return nil, wrong(mechanismKey, fmt.Errorf("%s is not among the mechanisms that listener %s enables: %s", d.mechanism, listener, strings.Join(own.sasl.names, ",")))
	}
	if d.mechanism == auth.OAuthBearer {
		return nil, wrong(mechanismKey, errors.New("nodes cannot log in to each other with OAUTHBEARER: use PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, or a client certificate"))
	}
	entry, err := loginEntry(v, listener, d.mechanism)
	if err != nil {
		var key *keyError
		if !errors.As(err, &key) {
			err = wrong(mechanismKey, err)
		}
		return nil, err
	}
	user, password := entry.Option("username"), entry.Option("password")
	if user == "" || password == "" {
		return nil, wrong("listener.name."+strings.ToLower(listener)+"."+strings.ToLower(d.mechanism)+"."+jaasKey,
			errors.New("needs username and password, by which this node is known to the others"))
	}
	d.login = func(context.Context) (auth.Client, error) {
		if d.mechanism == auth.Plain {
			return auth.NewPlainClient(user, password), nil
		}
		if strings.EqualFold(entry.Option("tokenauth"), "true") {
			return auth.NewScramTokenClient(d.mechanism, user, password, rand.Text()), nil
		}
		return auth.NewScramClient(d.mechanism, user, password, rand.Text()), nil
	}
	return d, nil
}

// ScramLogin returns the stored SCRAM user as which NewDialer would authenticate. All results are empty if it would authenticate in
// another way, or fail.
func ScramLogin(v *config.Values, listener, protocol, mechanismKey string) (mechanism, user, password string) {
	mechanism = strings.ToUpper(v.String(mechanismKey))
	if !strings.HasPrefix(protocol, "SASL_") || mechanism != auth.ScramSHA256 && mechanism != auth.ScramSHA512 {
		return "", "", ""
	}
	entry, err := loginEntry(v, listener, mechanism)
	if err != nil || entry.Option("username") == "" || entry.Option("password") == "" || strings.EqualFold(entry.Option("tokenauth"), "true") {
		return "", "", ""
	}
	return mechanism, entry.Option("username"), entry.Option("password")
}

// Certificate is the distinguished name that this node shows, empty if there is none.
func (d *Dialer) Certificate() string {
	if d.tls == nil {
		return ""
	}
	if own := d.tls.now.Load().own; own != nil {
		return subjectOf(own.Leaf)
	}
	return ""
}

func loginRejected(err error) bool {
	return errors.Is(err, kerr.SaslAuthenticationFailed) || errors.Is(err, kerr.UnsupportedSaslMechanism)
}

// Refused reports whether one end of a connection rejects the other end's credentials or
// protocol, so that a retry would fail too.
func Refused(err error) bool {
	var (
		certificate *tls.CertificateVerificationError
		noTLS       tls.RecordHeaderError
		op          *net.OpError
	)
	alert := errors.As(err, &op) && op.Op == "remote error" // crypto/tls has no type for it
	return alert || errors.As(err, &certificate) || errors.As(err, &noTLS) || loginRejected(err) || errors.Is(err, kerr.IllegalSaslState)
}

// warnOfRejection logs a failed authentication, at most once a minute for each address.
func (d *Dialer) warnOfRejection(address string, err error) {
	if last, ok := d.warned.Load(address); !Refused(err) || ok && time.Since(last.(time.Time)) < time.Minute {
		return
	}
	d.warned.Store(address, time.Now())
	d.Log.Warn().Err(err).Str("address", address).Msg("authentication between this node and another failed")
}

// DialContext connects and says who this node is. What it returns may say that it is
// Stale: then the other side wants to hear again who this is, and a new connection
// does that.
func (d *Dialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	below := d.below
	if below == nil {
		below = (&net.Dialer{}).DialContext
	}
	conn, err := below(ctx, network, address)
	if err != nil {
		return nil, err
	}
	secured, err := d.secure(ctx, conn, address)
	if err != nil {
		_ = conn.Close()
		if d.ClearToo && errors.Is(err, ErrHandshake) && ctx.Err() == nil {
			return below(ctx, network, address)
		}
		if d.ClearToo && d.login != nil && ctx.Err() == nil {
			if errors.Is(err, kerr.SaslAuthenticationFailed) { // this would lock the node out once the change is over
				d.warnOfRejection(address, err)
			}
			return (&Dialer{tls: d.tls, below: below, Log: d.Log}).DialContext(ctx, network, address)
		}
		if ctx.Err() != nil && !errors.Is(err, tokensource.ErrNoToken) {
			err = ctx.Err()
		}
		d.warnOfRejection(address, err)
		return nil, fmt.Errorf("%s: %w", address, err)
	}
	return secured, nil
}

func (d *Dialer) secure(ctx context.Context, conn net.Conn, address string) (net.Conn, error) {
	socket := conn // conn becomes the TLS connection below, while the function may be running
	stop := context.AfterFunc(ctx, func() { _ = socket.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	if d.tls != nil {
		host, _, err := net.SplitHostPort(address)
		if err != nil {
			return nil, err
		}
		if !d.tls.serves {
			d.tls.renew(d.Log) // the Watcher looks after listeners only
		}
		client := tls.Client(conn, d.tls.now.Load().clientFor(host))
		if err := client.HandshakeContext(ctx); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrHandshake, err)
		}
		conn = client
	}
	var lifetime time.Duration
	if d.login != nil {
		var err error
		if lifetime, err = d.authenticate(ctx, conn); err != nil {
			return nil, err
		}
	}
	if !stop() {
		return nil, ctx.Err()
	}
	if lifetime > 0 {
		// Kafka's clients come back after 85 to 95 percent of the time, too.
		const share = 0.85
		return &proved{conn, time.Now().Add(time.Duration(share * float64(lifetime)))}, nil
	}
	return conn, nil
}

// authenticate says who this node is, and returns for how long that holds.
func (d *Dialer) authenticate(ctx context.Context, conn net.Conn) (time.Duration, error) {
	hello := kmsg.NewPtrSASLHandshakeRequest()
	hello.Version, hello.Mechanism = 1, d.mechanism
	response := hello.ResponseKind().(*kmsg.SASLHandshakeResponse)
	if err := exchange(conn, hello, response); err != nil {
		return 0, err
	}
	if err := kerr.ErrorForCode(response.ErrorCode); err != nil {
		return 0, fmt.Errorf("mechanism %s: %w; enabled are %s", d.mechanism, err, strings.Join(response.SupportedMechanisms, ","))
	}
	client, err := d.login(ctx)
	if err != nil {
		return 0, err
	}
	var challenge []byte
	var lifetime time.Duration
	for {
		message, last, err := client.Step(challenge)
		if err != nil || message == nil && last {
			return lifetime, err
		}
		req := kmsg.NewPtrSASLAuthenticateRequest()
		// Version 2 adds only tagged fields, and kmsg believes any count of them.
		req.Version, req.SASLAuthBytes = 1, message
		resp := req.ResponseKind().(*kmsg.SASLAuthenticateResponse)
		if err := exchange(conn, req, resp); err != nil {
			return 0, err
		}
		if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
			text := ""
			if resp.ErrorMessage != nil {
				text = *resp.ErrorMessage
			}
			if d.mechanism == auth.OAuthBearer {
				err = fmt.Errorf("%w: %w", tokensource.ErrRejected, err)
			}
			return 0, fmt.Errorf("%w: %s", err, text)
		}
		challenge, lifetime = resp.SASLAuthBytes, time.Duration(resp.SessionLifetimeMillis)*time.Millisecond
		if last {
			return lifetime, nil
		}
	}
}

// maxResponseBytes limits the responses of the other side before it is authenticated.
const maxResponseBytes = 1 << 20

func exchange(conn net.Conn, req kmsg.Request, resp kmsg.Response) error {
	format := kmsg.NewRequestFormatter(kmsg.FormatterClientID("gregor"))
	if _, err := conn.Write(format.AppendRequest(nil, req, 0)); err != nil {
		return err
	}
	var head [4]byte
	if _, err := io.ReadFull(conn, head[:]); err != nil {
		return err
	}
	size := binary.BigEndian.Uint32(head[:])
	if size > maxResponseBytes {
		return fmt.Errorf("a response of %d bytes", size)
	}
	frame := make([]byte, size)
	if _, err := io.ReadFull(conn, frame); err != nil {
		return err
	}
	_, err := protocol.ReadResponse(frame, resp)
	return err
}

// proved is a connection on which this node has to prove in time who it is.
type proved struct {
	net.Conn
	until time.Time
}

// Stale says that the proof is about to run out.
func (p *proved) Stale() bool { return time.Now().After(p.until) }

// NetConn is the connection below.
func (p *proved) NetConn() net.Conn { return p.Conn }
