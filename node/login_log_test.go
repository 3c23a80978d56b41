package node

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	saslplain "github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregor-broker/gregor/internal/testutil"
)

// The log tells an operator whose login failed, and why. The client learns neither. A name that
// is nobody's stays out of the log, as people type passwords there.
func TestLogNamesTheCauseOfAFailedLogin(t *testing.T) {
	simulated(t, testLogNamesTheCauseOfAFailedLogin)
}

func testLogNamesTheCauseOfAFailedLogin(t *testing.T) {
	log := &safeBuffer{}
	n := securedLogged(t, t.TempDir(), log, testutil.NewAuthority(t))
	user := kadm.UpsertSCRAM{User: "carol", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "right"}
	if _, err := admin(t, n.Addr("INT")).AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{user}); err != nil {
		t.Fatal(err)
	}
	logged := func(want string) {
		t.Helper()
		awaitTrue(t, want, func() bool { return strings.Contains(log.text(), want) })
	}
	for want, login := range map[string]kgo.Opt{
		`wrong password of \"User:carol\"`:               kgo.SASL(scram.Auth{User: "carol", Pass: "geheim"}.AsSha256Mechanism()),
		"no such user for SCRAM-SHA-256":                 kgo.SASL(scram.Auth{User: "geheim", Pass: "right"}.AsSha256Mechanism()),
		"no such user for SCRAM-SHA-512":                 kgo.SASL(scram.Auth{User: "carol", Pass: "right"}.AsSha512Mechanism()),
		"the delegation token is unknown or has expired": kgo.SASL(scram.Auth{User: "geheim", Pass: "geheim", IsToken: true}.AsSha256Mechanism()),
		`wrong password of \"User:alice\"`:               kgo.SASL(saslplain.Auth{User: "alice", Pass: "geheim"}.AsMechanism()),
		"no such user for PLAIN":                         kgo.SASL(saslplain.Auth{User: "geheim", Pass: "right"}.AsMechanism()),
	} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		err := as(t, n, login).Ping(ctx)
		cancel()
		if err == nil || strings.Contains(err.Error(), "no such") || strings.Contains(err.Error(), "User:") {
			t.Errorf("%s: the client is told %v", want, err)
		}
		logged(want)
	}

	conn := dialTCP(t, n.Addr("SASL"))
	defer conn.Close()
	if _, err := conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrMetadataRequest(), 1)); err != nil {
		t.Fatal(err)
	}
	logged("the client sent Metadata without SASL authentication")
	if strings.Contains(log.text(), "geheim") {
		t.Errorf("the log has what was typed: %s", log.text())
	}
}
