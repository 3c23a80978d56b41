package node

import (
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/broker/webaccess"
)

// Clients of HTTP are asked for what clients of Kafka's protocol are asked for.
func TestGateAsksAsListenersDo(t *testing.T) {
	t.Parallel()
	const (
		plainModule = "org.apache.kafka.common.security.plain.PlainLoginModule"
		guarded     = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	)
	sasl := []string{
		"listeners=CLIENTS://127.0.0.1:0", "listener.security.protocol.map=CLIENTS:SASL_PLAINTEXT", "inter.broker.listener.name=CLIENTS",
		"sasl.mechanism.inter.broker.protocol=PLAIN", "sasl.enabled.mechanisms=PLAIN",
		"listener.name.clients.plain.sasl.jaas.config=" + plainModule + ` required username="node" password="node-pw" user_node="node-pw" user_alice="alice-pw";`,
	}
	for name, tc := range map[string]struct {
		lines          []string
		user, password string
		want           string // "" for a refusal
	}{
		"open":                    {want: "User:ANONYMOUS"},
		"guarded without login":   {lines: []string{guarded, "super.users=User:ANONYMOUS"}, want: "User:ANONYMOUS"},
		"login":                   {lines: sasl, user: "alice", password: "alice-pw", want: "User:alice"},
		"wrong login":             {lines: sasl, user: "alice", password: "node-pw"},
		"no login":                {lines: sasl, want: "User:ANONYMOUS"},
		"no login though guarded": {lines: append(sasl[:len(sasl):len(sasl)], guarded, "super.users=User:node")},
	} {
		runSimulated(t, name, func(t *testing.T) {
			n := startNode(t, Options{}, append([]string{"metadata.store=memory", "log.dirs=" + t.TempDir()}, tc.lines...)...)
			r := httptest.NewRequest(http.MethodGet, "http://localhost/", nil)
			r.RemoteAddr = "127.0.0.1:1"
			if tc.user != "" {
				r.SetBasicAuth(tc.user, tc.password)
			}
			c, err := n.gate.Identify(r)
			if tc.want == "" {
				if status := webaccess.Refuse(http.Header{}, err); err == nil || status != http.StatusUnauthorized {
					t.Fatalf("%v, %v", c, err)
				}
				return
			}
			if err != nil || c.Principal.String() != tc.want {
				t.Fatalf("%v, %v", c, err)
			}
		})
	}
}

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
			"sasl.enabled.mechanisms=PLAIN", "listener.name.users"+aliceLogin)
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
			_, err := gate.Identify(&http.Request{RemoteAddr: from, Host: "localhost", Header: header})
			return err == nil
		}
		far, proxied := enters("192.0.2.1:1", nil), enters("127.0.0.1:1", http.Header{"X-Forwarded-For": {"192.0.2.1"}})
		if local := enters("127.0.0.1:1", nil); !local || far != welcome || proxied != welcome || gate.Guarded() != welcome {
			t.Errorf("%s: local %v, far %v, through a proxy %v, in the console %v", listeners, local, far, proxied, gate.Guarded())
		}
	}
}
