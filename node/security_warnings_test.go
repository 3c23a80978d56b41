package node

import (
	"bytes"
	"strings"
	"sync"
	"testing"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/broker/access"
)

func TestWarnOfOpenDoors(t *testing.T) {
	t.Parallel()
	const standard = "authorizer.class.name=" + access.StandardAuthorizer
	for name, c := range map[string]struct {
		lines []string
		want  string
	}{
		"nothing":                 {nil, ""},
		"list without authorizer": {[]string{"super.users=User:a"}, "authorizer.class.name has no value"},
		"key store without TLS":   {[]string{"ssl.keystore.location=x"}, "no listener speaks TLS"},
		"key store for controllers": {[]string{
			"ssl.keystore.location=x", "process.roles=broker", "node.id=2", "controller.quorum.voters=1@localhost:9093",
			"controller.listener.names=C", "listener.security.protocol.map=X:PLAINTEXT,C:SSL",
		}, ""},
		"certificate beside SASL":  {[]string{"listener.security.protocol.map=X:SASL_SSL", "ssl.client.auth=required"}, "listener.name.x.ssl.client.auth makes it"},
		"certificate of listener":  {[]string{"listener.security.protocol.map=X:SASL_SSL", "ssl.client.auth=required", "listener.name.x.ssl.client.auth=required"}, ""},
		"anonymous super user":     {[]string{standard, "super.users=User:a;User:ANONYMOUS"}, "any client that reaches listener X may do everything"},
		"the same with TLS":        {[]string{standard, "super.users=User:ANONYMOUS", "listener.security.protocol.map=X:SSL"}, "any client that reaches listener X"},
		"the same, certificates":   {[]string{standard, "super.users=User:ANONYMOUS", "listener.security.protocol.map=X:SSL", "ssl.client.auth=required"}, ""},
		"the same on loopback":     {[]string{standard, "super.users=User:ANONYMOUS", "listeners=X://127.0.0.1:9092"}, ""},
		"the same behind SASL":     {[]string{standard, "super.users=User:ANONYMOUS", "listener.security.protocol.map=X:SASL_PLAINTEXT"}, ""},
		"name as keytool has it":   {[]string{standard, "super.users=User:CN=a, O=b"}, "no certificate has this name"},
		"commas between users":     {[]string{standard, "super.users=User:a,User:b"}, "a semicolon stands between users"},
		"type in lower case":       {[]string{standard, "super.users=user:a"}, "begins with User:"},
		"names of certificates":    {[]string{standard, `super.users=User:CN=*.a,O=b \, c;User:admin`}, ""},
		"everybody without a list": {[]string{standard, "allow.everyone.if.no.acl.found=true"}, "that have no ACL"},
	} {
		t.Run(name, func(t *testing.T) {
			v := values(t, append([]string{"listeners=X://:9092", "listener.security.protocol.map=X:PLAINTEXT", "inter.broker.listener.name=X"}, c.lines...)...)
			log := &safeBuffer{}
			n := &Node{log: zerolog.New(log)}
			var err error
			if n.access, err = access.New(v, nil, n.log); err != nil {
				t.Fatal(err)
			}
			listeners, err := v.Listeners()
			if err != nil {
				t.Fatal(err)
			}
			n.warnOfIneffectiveSecurity(v, listeners)
			if got := log.text(); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
				t.Errorf("said %q, want %q", got, c.want)
			}
		})
	}
}

func TestDedicatedControllerMayHaveTheKeysOfTheBrokersListeners(t *testing.T) {
	t.Parallel()
	const scram = ".scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;"
	var log bytes.Buffer
	v := values(t, "listeners=CONTROLLER://127.0.0.1:0", "process.roles=controller", "controller.listener.names=CONTROLLER",
		"listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,USERS:SASL_PLAINTEXT", "listener.name.users"+scram, "listener.name.typo"+scram)
	n := newNode(t.Context(), v, zerolog.New(&log))
	defer n.cancel()
	n.quorum, n.network = &quorum{controller: true}, &sockets{}
	if err := n.secureListeners(v); err != nil || strings.Contains(log.String(), `"users"`) || !strings.Contains(log.String(), `"typo"`) {
		t.Errorf("want a warning only for the mistyped listener: %v\n%s", err, &log)
	}
}

// safeBuffer is a log that several goroutines write.
type safeBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (s *safeBuffer) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.Write(p)
}

func (s *safeBuffer) text() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.String()
}
