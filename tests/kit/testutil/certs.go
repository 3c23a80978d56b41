package testutil

import (
	"crypto/tls"
	"crypto/x509/pkix"
	"os"
	"path/filepath"
	"testing"

	"github.com/gregor-broker/gregor/internal/certify"
)

// Authority is a CA that issues certificates for a test.
type Authority struct {
	t testing.TB
	*certify.Authority
}

// NewAuthority creates a CA that no client or server trusts yet.
func NewAuthority(t testing.TB) *Authority {
	t.Helper()
	a, err := certify.New()
	if err != nil {
		t.Fatal(err)
	}
	return &Authority{t, a}
}

// Issue makes a private key with its certificate, both as PEM.
func (a *Authority) Issue(subject pkix.Name, names ...string) (key, cert []byte) {
	a.t.Helper()
	key, cert, err := a.Authority.Issue(subject, names...)
	if err != nil {
		a.t.Fatal(err)
	}
	return key, cert
}

// Store writes a key with its certificate to one PEM file and returns its path.
func (a *Authority) Store(dir, file string, subject pkix.Name, names ...string) string {
	a.t.Helper()
	key, cert := a.Issue(subject, names...)
	return a.File(dir, file, append(key, cert...))
}

// File writes a file and returns its path.
func (a *Authority) File(dir, file string, data []byte) string {
	a.t.Helper()
	path := filepath.Join(dir, file)
	if err := os.WriteFile(path, data, 0o600); err != nil {
		a.t.Fatal(err)
	}
	return path
}

// Client returns a TLS configuration that trusts the CA. If subject is not empty, the configuration
// has a certificate from the CA for that subject.
func (a *Authority) Client(subject string) *tls.Config {
	a.t.Helper()
	c, err := a.Authority.Client(subject)
	if err != nil {
		a.t.Fatal(err)
	}
	return c
}
