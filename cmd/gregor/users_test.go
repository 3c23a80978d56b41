package main

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// TestUsersOfTheEnvironment: a listener with SASL and the users are all that it takes, at the second start too.
func TestUsersOfTheEnvironment(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	env := onlyOnAFreePort("KAFKA_LISTENERS=SASL_PLAINTEXT://127.0.0.1:0,PLAINTEXT://127.0.0.1:0",
		"GREGOR_USERS=alice:a:*] bob:b\r", "KAFKA_CLIENT_USERS=carol,dave@example.com", `KAFKA_CLIENT_PASSWORDS=c,d"\`)
	for range 2 {
		p := start(t, dir, env)
		for i, c := range []struct {
			login sasl.Mechanism
			gets  bool
		}{
			{scram.Auth{User: "alice", Pass: "a:*]"}.AsSha256Mechanism(), true},
			{scram.Auth{User: "bob", Pass: "b"}.AsSha512Mechanism(), true},
			{scram.Auth{User: "carol", Pass: "c"}.AsSha512Mechanism(), true},
			{plain.Auth{User: "dave@example.com", Pass: `d"\`}.AsMechanism(), true},
			{plain.Auth{User: "carol", Pass: "b"}.AsMechanism(), false},
			{scram.Auth{User: "alice", Pass: "b"}.AsSha256Mechanism(), false},
		} {
			if err := newClient(t, p.addr, kgo.SASL(c.login)).Ping(t.Context()); (err == nil) != c.gets {
				t.Errorf("login %d: %v", i, err)
			}
		}
		p.stop()
	}
}
