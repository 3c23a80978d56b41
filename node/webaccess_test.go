package node

import (
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/broker/secure"
)

func TestClearHTTP(t *testing.T) {
	t.Parallel()
	far := &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 1}
	near := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1}
	for _, tc := range []struct {
		protocols []string // that of brokers first
		far       bool
	}{
		{[]string{"PLAINTEXT"}, true},
		{[]string{"SSL"}, false},
		{[]string{"PLAINTEXT", "SASL_SSL"}, false},
		{[]string{"SSL", "SASL_PLAINTEXT"}, true},
	} {
		n := &Node{}
		for i, p := range tc.protocols {
			l := listener{}
			l.Name, l.Protocol = string(rune('A'+i)), p
			n.clients = append(n.clients, l)
		}
		clear := n.clearHTTP(values(t, "listeners=A://127.0.0.1:0,B://127.0.0.1:0", "listener.security.protocol.map=A:PLAINTEXT,B:PLAINTEXT", "inter.broker.listener.name=A", "log.dirs="+t.TempDir()))
		if clear == nil {
			clear = func(net.Addr) bool { return true }
		}
		if clear(far) != tc.far || !clear(near) {
			t.Errorf("%v: from far away %v, from this machine %v", tc.protocols, clear(far), clear(near))
		}
	}
}

// A listener on loopback, or between brokers, says nothing about people from elsewhere.
func TestStrangersFromElsewhere(t *testing.T) {
	for listeners, welcome := range map[string]bool{
		"PLAINTEXT://:1": true, "PLAINTEXT://:1,OPEN://:2": true,
		"PLAINTEXT://localhost:1": false, "PLAINTEXT://:1,USERS://:2": false, "PLAINTEXT://:1,OPEN://127.0.0.1:2,USERS://:3": false,
	} {
		v := values(t, "listeners="+listeners, "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,OPEN:PLAINTEXT,USERS:SASL_PLAINTEXT", "authorizer.class.name="+access.StandardAuthorizer,
			"sasl.enabled.mechanisms=PLAIN", `listener.name.users.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="pw";`)
		users, err := secure.NewListener(v, "USERS", "SASL_PLAINTEXT", secure.Options{})
		if err != nil {
			t.Fatal(err)
		}
		n := &Node{security: &security{listeners: map[string]*secure.Listener{"USERS": users}}}
		if n.clients, err = clientListeners(v, os.Hostname); err != nil {
			t.Fatal(err)
		}
		if n.access, err = access.New(v, nil, n.log); err != nil {
			t.Fatal(err)
		}
		gate := n.newGate(v)
		enters := func(from string, header http.Header) bool {
			_, err := gate.Authenticate(&http.Request{RemoteAddr: from, Host: "localhost", Header: header}, auth.UseAPI)
			return err == nil
		}
		far, proxied := enters("192.0.2.1:1", nil), enters("127.0.0.1:1", http.Header{"X-Forwarded-For": {"192.0.2.1"}})
		if local := enters("127.0.0.1:1", nil); !local || far != welcome || proxied != welcome || gate.Policy().AnonymousRemote != welcome {
			t.Errorf("%s: local %v, far %v, through a proxy %v, in the console %v", listeners, local, far, proxied, gate.Policy().AnonymousRemote)
		}
	}
}

func TestWrongPasswordOverHTTPIsLogged(t *testing.T) {
	t.Parallel()
	log := &safeBuffer{}
	n := &Node{log: zerolog.New(log), security: &security{}}
	if _, err := n.newGate(values(t)).Login(t.Context(), netip.MustParseAddr("192.0.2.1"), "mistyped-secret", "secret"); err == nil {
		t.Fatal("an unknown user gets in")
	}
	if got := log.text(); !strings.Contains(got, "failed authentication") || !strings.Contains(got, "192.0.2.1") || strings.Contains(got, "secret") {
		t.Errorf("said %q", got)
	}
}
