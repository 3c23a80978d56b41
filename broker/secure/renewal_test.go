package secure

import (
	"crypto/x509"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/internal/certify"
)

// replaceKeyStore adds a line, as two writes may have the same time and size.
func replaceKeyStore(t *testing.T, l *Listener, store []byte) {
	t.Helper()
	if err := os.WriteFile(l.tls.tried.keyLocation, append(store, strings.Repeat("\n", 100)...), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestRenewalThatNodesWouldRefuse(t *testing.T) {
	a, foreign := must(certify.New()), must(certify.New())
	expired := func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }
	for _, c := range []struct {
		what, clientAuth string
		store            []byte
		nodes, taken     bool
	}{
		{"as before", "required", issue(a, asUsual, "node"), true, true},
		{"another authority", "none", issue(foreign, asUsual, "node"), true, false},
		{"another authority, for clients", "required", issue(foreign, asUsual, "node"), false, true},
		{"expired", "none", issue(a, expired, "node"), true, false},
		{"for servers only", "required", issue(a, serversOnly, "node"), true, false},
		{"for servers only, not asked for", "none", issue(a, serversOnly, "node"), true, true},
	} {
		l := must(NewListener(storesOf(t, issue(a, asUsual, "node"), a.PEM, "ssl.client.auth="+c.clientAuth), "X", "SSL", Options{Nodes: c.nodes}))
		replaceKeyStore(t, l, c.store)
		l.tls.renew(zerolog.Nop())
		if taken := l.tls.renewed.Load() == 1; taken != c.taken {
			t.Errorf("%s: taken up: %v", c.what, taken)
		}
	}
}

// chown and chmod make a file usable and leave its time and size. As root reads every file, the
// test mends the content instead.
func TestRefusedStoreIsTriedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := must(certify.New())
		l := must(NewListener(storesOf(t, issue(a, asUsual, "node"), a.PEM), "X", "SSL", Options{}))
		renewed, changed := issue(a, asUsual, "node"), time.Now()
		unusable := make([]byte, len(renewed))
		for _, store := range [][]byte{unusable, unusable, renewed} {
			replaceKeyStore(t, l, store)
			if err := os.Chtimes(l.tls.tried.keyLocation, changed, changed); err != nil {
				t.Fatal(err)
			}
			<-time.After(time.Minute)
			l.tls.renew(zerolog.Nop())
		}
		if refused, taken := l.tls.rejected.Load(), l.tls.renewed.Load(); refused != 1 || taken != 1 {
			t.Errorf("%d refused and %d taken up, want one each", refused, taken)
		}
	})
}

func TestValidCertificateIsNotReplacedByOneThatIsNot(t *testing.T) {
	a := must(certify.New())
	expired := func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }
	early := func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Hour) }
	for _, c := range []struct {
		what         string
		old, renewed func(*x509.Certificate)
		taken        bool
	}{
		{"expired", asUsual, expired, false},
		{"not valid yet", asUsual, early, false},
		{"nothing to lose", expired, early, true},
	} {
		l := must(NewListener(storesOf(t, issue(a, c.old, "node"), a.PEM), "X", "SSL", Options{}))
		replaceKeyStore(t, l, issue(a, c.renewed, "node"))
		l.tls.renew(zerolog.Nop())
		if taken := l.tls.renewed.Load() == 1; taken != c.taken {
			t.Errorf("%s: taken up: %v", c.what, taken)
		}
	}
}

func TestExpiredCertificateIsLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := must(certify.New())
		store := issue(a, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(time.Hour) }, "node")
		var log strings.Builder
		w := NewWatcher([]*Listener{must(NewListener(storesOf(t, store, a.PEM), "X", "SSL", Options{}))}, zerolog.New(&log))
		for _, want := range []int{0, 1, 1} {
			w.Look()
			if strings.Count(log.String(), "expired") != want {
				t.Errorf("want %d lines: %s", want, &log)
			}
			<-time.After(2 * time.Hour)
		}
	})
}
