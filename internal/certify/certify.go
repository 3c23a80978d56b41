// Package certify issues certificates for gregor's tests and for the test brokers of its users.
package certify

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"time"
)

// Authority is a CA that signs certificates. It is safe for concurrent use.
type Authority struct {
	cert     *x509.Certificate
	key      *ecdsa.PrivateKey
	lifetime time.Duration
	// PEM is its own certificate.
	PEM []byte
}

// New creates a CA that no client or server trusts yet. Its certificates are valid for a day.
func New() (*Authority, error) { return NewFor(24 * time.Hour) }

// NewFor is New with another lifetime for the certificates.
func NewFor(lifetime time.Duration) (*Authority, error) {
	c := template(pkix.Name{CommonName: "test authority"}, lifetime)
	c.IsCA, c.BasicConstraintsValid, c.KeyUsage = true, true, x509.KeyUsageCertSign
	der, key, err := sign(c, c, nil)
	if err != nil {
		return nil, err
	}
	a := &Authority{key: key, lifetime: lifetime, PEM: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})}
	a.cert, err = x509.ParseCertificate(der)
	return a, err
}

func template(subject pkix.Name, lifetime time.Duration) *x509.Certificate {
	return &x509.Certificate{
		Subject: subject, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(lifetime),
	}
}

// sign makes a key and has its certificate signed; without a signer it signs itself.
func sign(c, parent *x509.Certificate, signer *ecdsa.PrivateKey) (der []byte, key *ecdsa.PrivateKey, err error) {
	if c.SerialNumber, err = rand.Int(rand.Reader, big.NewInt(1<<62)); err != nil {
		return nil, nil, err
	}
	if key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader); err != nil {
		return nil, nil, err
	}
	if signer == nil {
		signer = key
	}
	der, err = x509.CreateCertificate(rand.Reader, c, parent, &key.PublicKey, signer)
	return der, key, err
}

// Issue makes a private key with its certificate, both as PEM. Names that are
// addresses become IP alternatives.
func (a *Authority) Issue(subject pkix.Name, names ...string) (key, cert []byte, err error) {
	return a.IssueChanged(func(*x509.Certificate) {}, subject, names...)
}

// IssueChanged is Issue with a change to the certificate before it is signed.
func (a *Authority) IssueChanged(change func(*x509.Certificate), subject pkix.Name, names ...string) (key, cert []byte, err error) {
	c := template(subject, a.lifetime)
	c.KeyUsage = x509.KeyUsageDigitalSignature
	c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	for _, n := range names {
		if ip := net.ParseIP(n); ip != nil {
			c.IPAddresses = append(c.IPAddresses, ip)
		} else {
			c.DNSNames = append(c.DNSNames, n)
		}
	}
	change(c)
	der, private, err := sign(c, a.cert, a.key)
	if err != nil {
		return nil, nil, err
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		return nil, nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), nil
}

// Client returns a TLS configuration that trusts the CA. If name is not empty, the configuration
// has a certificate for CN=name,OU=Ops.
func (a *Authority) Client(name string) (*tls.Config, error) {
	c := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: x509.NewCertPool()}
	c.RootCAs.AddCert(a.cert)
	if name == "" {
		return c, nil
	}
	key, cert, err := a.Issue(pkix.Name{CommonName: name, OrganizationalUnit: []string{"Ops"}})
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(cert, key)
	c.Certificates = []tls.Certificate{pair}
	return c, err
}
