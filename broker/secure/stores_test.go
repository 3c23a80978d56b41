package secure

import (
	"bytes"
	"crypto/tls"
	"crypto/x509/pkix"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/youmark/pkcs8"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// The stores of testdata were made by keytool (Java 17) and OpenSSL 3, with the
// password changeit: stores.sh says how.
func TestStoresOfOtherTools(t *testing.T) {
	for _, c := range []struct{ file, kind, storePassword, keyPassword, fault string }{
		{"keytool.jks", typeJKS, "changeit", "", ""},
		{"keytool.jks", typeJKS, "wrong", "", "password is wrong"},
		{"keytool.jks", typePKCS12, "changeit", "", ""}, // Java takes either name
		{"keytool.p12", typePKCS12, "changeit", "", ""},
		{"keytool.p12", typeJKS, "changeit", "", ""},
		{"keytool.p12", typePKCS12, "wrong", "", "password incorrect"},
		{"openssl.p12", typePKCS12, "changeit", "", ""},
		{"openssl-legacy.p12", typePKCS12, "changeit", "", ""},
		{"encrypted.pem", typePEM, "", "changeit", ""},
		{"encrypted.pem", typePEM, "", "", "ssl.key.password is not set"},
		{"encrypted.pem", typePEM, "", "wrong", "private key"},
		{"encrypted.pem", typeJKS, "changeit", "", "the store is PEM and not JKS"},
		{"keytool.p12", typePEM, "", "", "the store is not PEM"},
		{"keytool.p12", "BCFKS", "changeit", "", "BCFKS"},
		{"trust.jks", typeJKS, "changeit", "", "no private key"},
	} {
		data, err := os.ReadFile(filepath.Join("testdata", c.file))
		if err != nil {
			t.Fatal(err)
		}
		got, err := readKeyStore(c.kind, data, c.storePassword, c.keyPassword)
		if c.fault != "" {
			if err == nil || !strings.Contains(err.Error(), c.fault) {
				t.Errorf("%s as %s: %v, want %q", c.file, c.kind, err, c.fault)
			}
			continue
		}
		if err != nil || got.Leaf.Subject.CommonName != "broker1" {
			t.Errorf("%s as %s: %+v, %v", c.file, c.kind, got, err)
		}
	}
	for _, c := range []struct{ file, kind, password string }{
		{"trust.jks", typeJKS, "changeit"},
		{"trust.jks", typeJKS, ""}, // unchecked, as in Java
		{"trust.p12", typePKCS12, "changeit"},
		{"keytool.p12", typePKCS12, "changeit"}, // a key store that is trusted
		{"keytool.jks", typeJKS, "changeit"},
		{"encrypted.pem", typePEM, ""},
	} {
		data, err := os.ReadFile(filepath.Join("testdata", c.file))
		if err != nil {
			t.Fatal(err)
		}
		if certs, err := readTrustStore(c.kind, data, c.password); err != nil || len(certs) == 0 {
			t.Errorf("trust in %s: %d certificates, %v", c.file, len(certs), err)
		}
	}
}

// PEM as people save it: a byte order mark, Windows' line ends, text between the
// blocks, all on one line, the chain before the leaf.
func TestPEMAsPeopleWriteIt(t *testing.T) {
	a := testutil.NewAuthority(t)
	key, cert := a.Issue(pkix.Name{CommonName: "broker"}, "localhost")
	all := "Bag Attributes\n  friendlyName: x\n" + string(a.PEM) + "subject=CN = broker\n" + string(cert) + string(key)
	for name, text := range map[string]string{
		"as it is":   all,
		"mark":       "\ufeff" + all,
		"CRLF":       strings.ReplaceAll(all, "\n", "\r\n"),
		"UTF-16":     string(utf16Bytes("\ufeff" + all)),
		"one line":   strings.ReplaceAll(all, "\n", " "),
		"indented":   strings.ReplaceAll(all, "\n", "\n    "),
		"no newline": strings.TrimSpace(all),
	} {
		got, err := readKeyStore(typePEM, []byte(text), "", "")
		if err != nil || got.Leaf.Subject.CommonName != "broker" || len(got.Certificate) != 2 {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
	if _, err := readTrustStore(typePEM, append(utf16Bytes("\ufeff"+string(a.PEM)), cert...), ""); err == nil || !strings.Contains(err.Error(), "UTF-16") {
		t.Errorf("a trust store in two encodings: %v", err)
	}
	block, _ := pem.Decode(key)
	private, err := pkcs8.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	other, _ := a.Issue(pkix.Name{CommonName: "other"})
	if _, err := readKeyStore(typePEM, append(other, cert...), "", ""); err == nil || !strings.Contains(err.Error(), "no certificate of the store belongs") {
		t.Errorf("a key of another: %v (%T)", err, private)
	}
}

func TestServerConfigWithoutProtocols(t *testing.T) {
	for _, c := range []struct{ protocols, suites, fault string }{
		{"TLSv1.2,TLSv1.3", "", ""},
		{"", "", ""},
		{"TLSv1.1", "", "TLSv1.1"},
		{"TLSv1.3", strings.Join(suites13, ","), ""},
		{"TLSv1.3", "TLS_AES_256_GCM_SHA384", "cannot be chosen"},
		{"TLSv1.2,TLSv1.3", "TLS_AES_256_GCM_SHA384,TLS_DHE_RSA_WITH_AES_128_GCM_SHA256", "cannot be chosen"},
		{"TLSv1.2", "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, TLS_DHE_RSA_WITH_AES_128_GCM_SHA256", ""},
		{"TLSv1.2", "TLS_DHE_RSA_WITH_AES_128_GCM_SHA256", "none of"},
		{"TLSv1.2", "tls-fast", "no cipher suite"},
		{"TLSv1.2", "TLS_RSA_WITH_RC4_128_SHA", "broken"},
	} {
		s := tlsSettings{protocols: c.protocols, suites: c.suites}
		got, _, err := s.base(nil)
		if c.fault == "" && err != nil || c.fault != "" && (err == nil || !strings.Contains(err.Error(), c.fault)) {
			t.Errorf("%+v: %v", c, err)
		}
		if err == nil && (got.MinVersion < tls.VersionTLS12 || c.protocols == "TLSv1.3" && got.MinVersion != tls.VersionTLS13) {
			t.Errorf("%+v: from %x", c, got.MinVersion)
		}
	}
}

func FuzzStores(f *testing.F) {
	for _, name := range []string{"keytool.jks", "keytool.p12", "trust.jks", "trust.p12", "encrypted.pem"} {
		data, err := os.ReadFile(filepath.Join("testdata", name))
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	f.Fuzz(func(_ *testing.T, data []byte) {
		if bytes.HasPrefix(data, []byte{0x30}) {
			return // a PKCS12 store says itself how long it takes to open
		}
		_, _ = readKeyStore(typePEM, data, "", "changeit")
		_, _ = readKeyStore(typeJKS, data, "changeit", "")
		_, _ = readTrustStore(typeJKS, data, "")
	})
}
