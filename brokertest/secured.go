package brokertest

import (
	"crypto/tls"
	"errors"
	"slices"

	"github.com/gregor-broker/gregor/brokertest/launcher"
)

// WithTLS requires clients to connect with TLS. Broker.TLS returns their configuration.
func WithTLS() Option { return func(o *options) { o.security.TLS = true } }

// WithUser requires clients to authenticate with SASL, and creates a user for PLAIN, SCRAM-SHA-256 and
// SCRAM-SHA-512. Pass the option once for each user.
func WithUser(name, password string) Option {
	return func(o *options) {
		o.security.Users = append(o.security.Users, launcher.User{Name: name, Password: password})
	}
}

// WithACLs denies every request that no ACL allows, except for requests of these users. These
// users create the ACLs, as with kafka-acls.sh. "alice" and "User:alice" mean the same.
func WithACLs(superUsers ...string) Option {
	return func(o *options) {
		o.security.ACLs = true
		o.security.SuperUsers = append(o.security.SuperUsers, superUsers...)
	}
}

// securedSettings are the settings that come of these options.
func securedSettings(s *launcher.Security) []string {
	if !s.Enabled() {
		return nil
	}
	settings := []string{
		"listeners=CLIENTS://127.0.0.1:0," + launcher.PrivateListener,
		"listener.security.protocol.map=CLIENTS:" + s.Protocol() + "," + launcher.PrivateProtocol,
	}
	if len(s.Users) > 0 { // Only WithACLs has users log in at the schema registry.
		settings = append(settings, "schema.registry.allow.anonymous.changes=true")
	}
	return slices.Concat(settings, s.PrivateSettings(), s.Settings("CLIENTS"))
}

// TLS returns the TLS configuration for a client of any broker in the cluster. It requires WithTLS. If name is
// not empty, the client presents a certificate, and has the principal User:CN=name,OU=Ops unless it
// authenticates with SASL.
func (b *Broker) TLS(name string) *tls.Config {
	if b.cluster.security.Authority == nil {
		b.fail(errWithoutTLS)
	}
	c, err := b.cluster.security.Authority.Client(name)
	if err != nil {
		b.fail(err)
	}
	return c
}

// CA returns the CA certificate, in PEM format, that clients must trust. It requires WithTLS.
func (b *Broker) CA() []byte {
	if b.cluster.security.Authority == nil {
		b.fail(errWithoutTLS)
	}
	return b.cluster.security.Authority.PEM
}

var errWithoutTLS = errors.New("the broker was started without WithTLS")
