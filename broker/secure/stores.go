package secure

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/internal/text"
)

// The types of stores that are read.
const (
	typeJKS    = "JKS"
	typePKCS12 = "PKCS12"
	typePEM    = "PEM"
)

// keyEntry is a private key and the certificates among which its chain is.
type keyEntry struct {
	key   any
	certs []*x509.Certificate
}

// readKeyStore reads a private key with its certificates. Of several keys it takes the one
// that lasts longest.
func readKeyStore(kind string, data []byte, storePassword, keyPassword string) (*tls.Certificate, error) {
	if keyPassword == "" && kind != typePEM {
		keyPassword = storePassword
	}
	var entries []keyEntry
	var err error
	switch storeType(kind, data) {
	case typePEM:
		entries = make([]keyEntry, 1)
		entries[0].key, entries[0].certs, err = readPEM(string(text.Convert(data)), keyPassword)
	case typeJKS:
		entries, err = readJKSKeys(data, storePassword, keyPassword)
	case typePKCS12:
		entries, err = readPKCS12Keys(data, storePassword, keyPassword)
	default:
		err = errStoreType(kind, data)
	}
	if err != nil {
		return nil, err
	}
	return bestKey(entries)
}

func bestKey(entries []keyEntry) (*tls.Certificate, error) {
	var best *tls.Certificate
	failure := errNoKey
	for _, e := range entries {
		if c, err := pair(e.key, e.certs); err != nil {
			failure = err
		} else if best == nil || preferred(c.Leaf, best.Leaf) {
			best = c
		}
	}
	if best == nil {
		return nil, failure
	}
	return best, nil
}

// preferred reports whether c is a better choice than another certificate, which may be nil.
func preferred(c, other *x509.Certificate) bool {
	switch {
	case other == nil:
		return true
	case validNow(c) != validNow(other):
		return validNow(c)
	case c.IsCA != other.IsCA:
		return other.IsCA
	}
	return c.NotAfter.After(other.NotAfter)
}

func validNow(c *x509.Certificate) bool {
	now := time.Now()
	return !now.Before(c.NotBefore) && !now.After(c.NotAfter)
}

// storeType is what a store is. Java reads JKS and PKCS12 with either name.
func storeType(kind string, data []byte) string {
	isJKS, isPEM := bytes.HasPrefix(data, []byte{0xfe, 0xed, 0xfe, 0xed}), bytes.Contains(data, []byte("-----BEGIN"))
	switch {
	case kind == typePEM && (isPEM || len(data) == 0 || data[0] != 0x30 && !isJKS):
		return typePEM
	case kind == typePEM, kind != typeJKS && kind != typePKCS12, isPEM:
		return ""
	case isJKS:
		return typeJKS
	}
	return typePKCS12
}

func errStoreType(kind string, data []byte) error {
	switch {
	case kind != typePEM && kind != typeJKS && kind != typePKCS12:
		return fmt.Errorf("store type %q is not supported: use PKCS12, JKS or PEM", kind)
	case kind == typePEM:
		return errors.New("the store is not PEM, as its type says, but PKCS12 or JKS")
	case bytes.Contains(data, []byte("-----BEGIN")):
		return fmt.Errorf("the store is PEM and not %s: set its type to PEM", kind)
	}
	return errors.New("the store is of no known type")
}

var (
	errNoKey         = errors.New("the store has no private key")
	errNoCertificate = errors.New("the store has no certificate")
)

// readTrustStore reads certificates to trust. Of a key's entry that is the key's own
// certificate and not its issuers, as in Java.
func readTrustStore(kind string, data []byte, password string) ([]*x509.Certificate, error) {
	var certs []*x509.Certificate
	var err error
	switch storeType(kind, data) {
	case typePEM:
		if bytes.Contains(data, []byte("BEGIN")) && bytes.Contains(data, []byte("B\x00E\x00G\x00I\x00N")) {
			return nil, errors.New("has certificates in both UTF-8 and UTF-16: save each part as UTF-8 before you join them")
		}
		certs, err = pemCertificates(pemBlocks(string(text.Convert(data))))
	case typeJKS:
		certs, err = readJKSTrusted(data, password)
	case typePKCS12:
		certs, err = readPKCS12Trusted(data, password)
	default:
		err = errStoreType(kind, data)
	}
	if err == nil && len(certs) == 0 {
		err = errNoCertificate
	}
	return certs, err
}

type block struct {
	kind string
	der  []byte
	err  error
}

// pemText is a block as people paste it into a properties file: on one line or
// several, with any spaces.
var pemText = regexp.MustCompile(`-----BEGIN ([A-Z0-9 ]+)-----([^-]*)-----END [A-Z0-9 ]+-----`)

func pemBlocks(text string) (blocks []block) {
	for _, m := range pemText.FindAllStringSubmatch(text, -1) {
		der, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(m[2]), ""))
		blocks = append(blocks, block{m[1], der, err})
	}
	return blocks
}

func pemCertificates(blocks []block) ([]*x509.Certificate, error) {
	var certs []*x509.Certificate
	for _, b := range blocks {
		if !strings.HasSuffix(b.kind, "CERTIFICATE") {
			continue
		}
		if b.err != nil {
			return nil, fmt.Errorf("certificate %d: %w", len(certs)+1, b.err)
		}
		c, err := x509.ParseCertificate(b.der)
		if err != nil {
			return nil, fmt.Errorf("certificate %d: %w", len(certs)+1, err)
		}
		certs = append(certs, c)
	}
	return certs, nil
}

func readPEM(text, password string) (any, []*x509.Certificate, error) {
	if strings.Contains(text, "Proc-Type:") {
		return nil, nil, errors.New("the key is encrypted in an old form: convert it with openssl pkcs8 -topk8")
	}
	blocks := pemBlocks(text)
	certs, err := pemCertificates(blocks)
	if err != nil {
		return nil, nil, err
	}
	for _, b := range blocks {
		if !strings.HasSuffix(b.kind, "PRIVATE KEY") {
			continue
		}
		if b.err != nil {
			return nil, nil, fmt.Errorf("private key: %w", b.err)
		}
		key, err := pemKey(b, password)
		if err != nil {
			return nil, nil, fmt.Errorf("private key: %w", err)
		}
		return key, certs, nil
	}
	return nil, nil, errNoKey
}

func pemKey(b block, password string) (any, error) {
	switch b.kind {
	case "RSA PRIVATE KEY":
		return x509.ParsePKCS1PrivateKey(b.der)
	case "EC PRIVATE KEY":
		return x509.ParseECPrivateKey(b.der)
	case "ENCRYPTED PRIVATE KEY":
		if password == "" {
			return nil, errors.New("it is encrypted, and ssl.key.password is not set")
		}
		return decryptKey(b.der, password)
	}
	return x509.ParsePKCS8PrivateKey(b.der)
}

// pair puts the key's certificate first and behind it who issued it, whatever the
// order in the store.
func pair(key any, certs []*x509.Certificate) (*tls.Certificate, error) {
	signer, ok := key.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("a private key of type %T cannot sign", key)
	}
	if len(certs) == 0 {
		return nil, errNoCertificate
	}
	public, ok := signer.Public().(interface{ Equal(crypto.PublicKey) bool })
	if !ok {
		return nil, fmt.Errorf("a private key of type %T is not supported", key)
	}
	out := &tls.Certificate{PrivateKey: key}
	for _, c := range certs {
		if public.Equal(c.PublicKey) && preferred(c, out.Leaf) {
			out.Leaf = c
		}
	}
	if out.Leaf == nil {
		return nil, errors.New("no certificate of the store belongs to its private key")
	}
	left := slices.Clone(certs)
	for last := out.Leaf; last != nil; last = issuerOf(last, left) {
		out.Certificate = append(out.Certificate, last.Raw)
		left = slices.DeleteFunc(left, last.Equal)
	}
	return out, nil
}

// issuerOf finds the certificate whose key signed c. An authority with a new key keeps its
// name, so the name alone does not tell.
func issuerOf(c *x509.Certificate, among []*x509.Certificate) (issuer *x509.Certificate) {
	for _, candidate := range among {
		if bytes.Equal(candidate.RawSubject, c.RawIssuer) && preferred(candidate, issuer) &&
			candidate.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature) == nil {
			issuer = candidate
		}
	}
	return issuer
}
