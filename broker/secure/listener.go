package secure

import (
	"crypto/tls"
	"errors"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/config"
)

// Options are what listeners need of the process around them.
type Options struct {
	// Scram finds the credential of a user for a mechanism, nil if there is none;
	// with token the name is a delegation token's id.
	Scram func(mechanism, user string, token bool) *auth.ScramCredential
	// ClusterID is known to who is in the cluster, and not to strangers. It is empty
	// until this node has the metadata.
	ClusterID func() string
	Log       zerolog.Logger
	// Nodes says that this is a controllers' listener, where nodes also speak the
	// protocols of the metadata store. ClearToo lets them in without TLS and without a login,
	// while a cluster changes the protocol.
	Nodes, ClearToo bool
	// Brokers says that other brokers connect to this listener.
	Brokers bool
}

// Listener is how the connections of one listener are secured.
type Listener struct {
	Name string
	tls  *TLS
	sasl *saslSettings
	// clearToo also lets in who skips TLS or SASL.
	clearToo bool
	arrivals arrivals

	succeeded, failed atomic.Int64
}

// NewListener reads what the configuration says of a listener. It is nil, without
// an error, for one that is not secured.
func NewListener(v *config.Values, name, protocol string, o Options) (*Listener, error) {
	l := &Listener{Name: name, clearToo: o.ClearToo}
	withTLS, withSASL := protocol == "SSL" || protocol == "SASL_SSL", protocol == "SASL_PLAINTEXT" || protocol == "SASL_SSL"
	var err error
	if withTLS {
		if l.tls, err = newTLS(v, name, withSASL, true, o.Nodes); err != nil {
			return nil, err
		}
		l.tls.betweenNodes = o.Nodes || o.Brokers
		l.tls.warn(o.Log)
	}
	if withSASL {
		if l.sasl, err = newSASL(v, name, &o); err != nil {
			return nil, err
		}
	}
	if !withTLS && !withSASL {
		return nil, nil
	}
	return l, nil
}

// KeyOf is the configuration key that an error of this package is about, "" for
// none.
func KeyOf(err error) (key string, cause error) {
	var k *keyError
	if errors.As(err, &k) {
		return k.Key, k.Err
	}
	return "", err
}

// HandshakeTime bounds a TLS handshake.
const HandshakeTime = 30 * time.Second

// OwnLogins returns the principals as which this node would authenticate on the listener of the
// same name on other nodes. withSASL is false if the listener does not use SASL.
func (l *Listener) OwnLogins() (principals []string, withSASL bool) {
	if l.sasl == nil {
		return nil, false
	}
	for _, m := range l.sasl.mechanisms {
		if user := m.entry.Option("username"); user != "" {
			principals = append(principals, auth.User(user).String())
		}
	}
	return principals, true
}

// CheckOwnCertificate returns the reason why a listener configured like l would reject this node
// as a client. l may be nil.
func (l *Listener) CheckOwnCertificate() error {
	if l == nil || l.tls == nil {
		return nil
	}
	if c := l.tls.now.Load(); c.server.ClientAuth < tls.VerifyClientCertIfGiven || forClients(c.own.Leaf) {
		return nil
	}
	return wrong("ssl.client.auth", errors.New("other nodes reject this node's certificate, as its extended key usage lacks clientAuth: "+
		"issue it for both uses, or let nodes authenticate with SASL without ssl.client.auth"))
}
