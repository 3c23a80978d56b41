package secure

import (
	"bytes"
	"crypto/x509/pkix"
	"encoding/pem"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// Each form was made by two versions of keytool and OpenSSL: testdata/forms.sh says how.
func TestFormsOfStores(t *testing.T) {
	const usual, umlauts = "changeit", "grüße-€"
	forms := []struct{ file, password, key, trusted string }{
		{"PBE-MD5-DES.pem", usual, "localhost", "localhost"},
		{"PBE-SHA1-3DES.pem", usual, "localhost", "localhost"},
		{"PBE-SHA1-RC2-40.pem", usual, "localhost", "localhost"},
		{"des3.pem", usual, "localhost", "localhost"},
		{"hmac-sha384.pem", usual, "localhost", "localhost"},
		{"hmac-sha512.pem", usual, "localhost", "localhost"},
		{"cacerts.p12", usual, "", "authority"},
		{"chain.p12", usual, "localhost", "localhost"}, // not its issuer
		{"imported.p12", usual, "localhost", "authority localhost"},
		{"two-keys.p12", usual, "localhost", "authority localhost short"},
		{"two-keys.jks", usual, "short", "authority localhost short"},
		{"umlaut.p12", umlauts, "localhost", "localhost"},
		{"umlaut.jks", umlauts, "localhost", "localhost"},
	}
	for _, tools := range []string{"java17-openssl1", "java25-openssl3"} {
		for _, c := range forms {
			t.Run(tools+"/"+c.file, func(t *testing.T) {
				data := must(os.ReadFile(filepath.Join("testdata", "forms", tools, c.file)))
				kind := map[string]string{".pem": typePEM, ".p12": typePKCS12, ".jks": typeJKS}[filepath.Ext(c.file)]
				own, err := readKeyStore(kind, data, c.password, c.password)
				if (err == nil) != (c.key != "") || err == nil && own.Leaf.Subject.CommonName != c.key {
					t.Errorf("not the key of %q: %v", c.key, err)
				}
				if _, err := readKeyStore(kind, data, "wrong", "wrong"); err == nil {
					t.Error("a wrong password opens it")
				}
				certs, err := readTrustStore(kind, data, c.password)
				var names []string
				for _, c := range certs {
					names = append(names, c.Subject.CommonName)
				}
				if slices.Sort(names); strings.Join(names, " ") != c.trusted {
					t.Errorf("trusts %v, want %s: %v", names, c.trusted, err)
				}
			})
		}
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func TestIssuerIsFoundByItsKey(t *testing.T) {
	old, renewed := testutil.NewAuthority(t), testutil.NewAuthority(t) // both have the same name
	key, cert := renewed.Issue(pkix.Name{CommonName: "broker"})
	own := must(readKeyStore(typePEM, slices.Concat(key, cert, old.PEM, renewed.PEM), "", ""))
	if want, _ := pem.Decode(renewed.PEM); len(own.Certificate) != 2 || !bytes.Equal(own.Certificate[1], want.Bytes) {
		t.Errorf("%d certificates are sent, or the wrong issuer", len(own.Certificate))
	}
}

// FuzzBags goes past the library and the check sums, which would stop nearly every input.
func FuzzBags(f *testing.F) {
	for _, name := range []string{"cacerts.p12", "chain.p12", "two-keys.p12", "two-keys.jks"} {
		f.Add(must(os.ReadFile(filepath.Join("testdata", "forms", "java17-openssl1", name))))
	}
	f.Fuzz(func(_ *testing.T, data []byte) {
		bags, _ := readBags(data, "changeit")
		_, _ = certificatesIn(bags)
		_, _ = readJKSKeys(data, "", "changeit")
	})
}
