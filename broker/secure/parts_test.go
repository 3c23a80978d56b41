package secure

import (
	"crypto/tls"
	"crypto/x509"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/internal/certify"
)

func TestStartTakesUpTheDynamicSettingsThatWork(t *testing.T) {
	old, renewed := must(certify.New()), must(certify.New())
	for key, unusable := range map[string]string{"ssl.keystore.location": "/no/such/store", "ssl.cipher.suites": "TLS_AES_256_GCM_SHA384"} {
		v := storesOf(t, issue(old, asUsual, "broker"), old.PEM)
		l := must(NewListener(v, "X", "SSL", Options{}))
		if err := v.SetDynamic(nil, map[string]string{
			"listener.name.x." + key: unusable, "listener.name.x.ssl.client.auth": "required",
			"listener.name.x.ssl.truststore.certificates": string(renewed.PEM), "listener.name.x.ssl.enabled.protocols": "TLSv1.3",
		}); err != nil {
			t.Fatal(err)
		}
		var log strings.Builder
		if err := NewWatcher([]*Listener{l}, zerolog.New(&log)).Begin(); err != nil {
			t.Fatal(err)
		}
		trusted := x509.NewCertPool()
		trusted.AppendCertsFromPEM(renewed.PEM)
		if c := l.tls.now.Load().server; !l.DemandsLogin() || !c.ClientCAs.Equal(trusted) || c.MinVersion != tls.VersionTLS13 {
			t.Errorf("%s: another setting does not hold: %s", key, &log)
		}
		if strings.Count(log.String(), "does not work") != 1 {
			t.Errorf("%s: %s", key, &log)
		}
	}
}

func TestClientAuthThatCannotBeEnforcedEndsTheStart(t *testing.T) {
	v := storesOf(t, issue(must(certify.New()), asUsual, "broker"), nil)
	l := must(NewListener(v, "X", "SSL", Options{}))
	if err := v.SetDynamic(nil, map[string]string{"listener.name.x.ssl.client.auth": "required", "listener.name.x.ssl.truststore.location": "/no/such/store"}); err != nil {
		t.Fatal(err)
	}
	if err := NewWatcher([]*Listener{l}, zerolog.Nop()).Begin(); err == nil || !strings.Contains(err.Error(), "needs a trust store") {
		t.Error(err)
	}
}

func TestATrustStoreThatWasReplacedAdmitsNoClient(t *testing.T) {
	old, renewed := must(certify.New()), must(certify.New())
	v := storesOf(t, issue(old, asUsual, "broker"), old.PEM)
	l := must(NewListener(v, "X", "SSL", Options{}))
	watcher := NewWatcher([]*Listener{l}, zerolog.Nop())
	set := func(certificates string) {
		if err := v.SetDynamic(nil, map[string]string{"listener.name.x.ssl.truststore.certificates": certificates}); err != nil {
			t.Fatal(err)
		}
	}
	set("unreadable")
	trusted := x509.NewCertPool()
	if err := watcher.Begin(); err != nil || !l.tls.now.Load().server.ClientCAs.Equal(trusted) {
		t.Errorf("the listener trusts an authority, or the start ended with %v", err)
	}
	set(string(renewed.PEM))
	trusted.AppendCertsFromPEM(renewed.PEM)
	if watcher.Look(); !l.tls.now.Load().server.ClientCAs.Equal(trusted) {
		t.Error("the repaired trust store is not in use")
	}
}
