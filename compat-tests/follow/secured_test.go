package follow

import (
	"context"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregor-broker/gregor/compat-tests/chaos/check"
	"github.com/gregor-broker/gregor/compat-tests/chaos/history"
	"github.com/gregor-broker/gregor/compat-tests/chaos/work"
	"github.com/gregor-broker/gregor/compat-tests/harness"
	"github.com/gregor-broker/gregor/compat-tests/login"
)

// TestSecuredSource follows over SASL_SSL as a user with few rights, and switches under load.
func TestSecuredSource(t *testing.T) {
	authority, err := harness.NewAuthority(home(t, "keys"))
	must(t, err)
	pair, err := authority.Issue(pkix.Name{CommonName: "kafka"})
	must(t, err)
	port, err := harness.FreePort()
	must(t, err)
	secured := fmt.Sprintf("127.0.0.1:%d", port)
	source := prepareKafka(t, harness.Layout{Brokers: harness.Here(1)}, slices.Concat(guarded, briskGroups)...)
	both := "PLAINTEXT://" + source.Nodes[0].Addr + ",LINK://" + secured
	must(t, source.Nodes[0].Configure("listeners="+both+",CONTROLLER://"+source.Nodes[0].Controller, "advertised.listeners="+both,
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,LINK:SASL_SSL,CONTROLLER:PLAINTEXT", "sasl.enabled.mechanisms="+login.Mechanism,
		"listener.name.link.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;",
		"ssl.keystore.type=PEM", "ssl.keystore.location="+pair))
	kafka := start(t, source)

	const password = "correct horse"
	users, err := kafka.adm.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{
		{User: "log", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: password},
		{User: "offsets", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: password},
	})
	must(t, errors.Join(err, users.Error()))
	kafka.allow(kadm.NewACLs().Topics("*").ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:log", "User:offsets").AllowHosts("*").Operations(kadm.OpRead))
	kafka.allow(kadm.NewACLs().Topics("__").ResourcePatternType(kadm.ACLPatternPrefixed).Deny("User:offsets").DenyHosts("*").Operations(kadm.OpAll))
	kafka.allow(kadm.NewACLs().Groups("*").ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:offsets").AllowHosts("*").Operations(kadm.OpDescribe))

	// Each user is called as the way in which his rights let groups be followed.
	for _, user := range []string{"log", "offsets"} {
		t.Run(user, func(t *testing.T) {
			gregor := startGregor(t, 1, append([]string{"authorizer.class.name="}, briskGroups...)...)
			file := func(password string) string {
				var text strings.Builder
				for key, value := range (&login.Login{User: user, Password: password, CA: authority.CA}).Java() {
					text.WriteString(key + "=" + value + "\n")
				}
				name := filepath.Join(home(t, "link"), "source.properties")
				must(t, os.WriteFile(name, []byte(text.String()), 0o600))
				return name
			}
			if out, err := gregor.link.Do(limited(t), "add", "--source", secured, "--source-config", file("wrong")); err == nil {
				t.Fatalf("a wrong password was taken:\n%s", out)
			}
			underLoad(t, kafka, gregor, "."+user, func() {
				gregor.do("add", "--source", secured, "--source-config", file(password))
				if got := gregor.status().Groups; got != user {
					t.Fatalf("groups are followed by %q", got)
				}
			})
			if log, err := os.ReadFile(filepath.Join(harness.HomeOf(home(t, "gregor"), 1), "gregor.log")); err != nil || strings.Contains(string(log), password) {
				t.Errorf("the log has the password, or cannot be read: %v", err)
			}
		})
	}
}

// briskGroups has members hear of changes soon.
var briskGroups = []string{
	"group.consumer.min.session.timeout.ms=5000", "group.consumer.session.timeout.ms=6000",
	"group.consumer.min.heartbeat.interval.ms=500", "group.consumer.heartbeat.interval.ms=1000",
}

// underLoad switches while the clients of chaos work, and judges what they saw. add adds the link.
func underLoad(t *testing.T, kafka side, gregor follower, suffix string, add func()) {
	clients, rec := frontOf(t, kafka), history.NewRecorder()
	w := work.New(work.Config{Recorder: rec, Addrs: clients.Addrs(), Suffix: suffix, Steady: true, Seed: *seedFlag, Rate: 5, Replicas: 1, TxnTimeout: 30 * time.Second})
	must(t, w.Setup(t.Context()))
	must(t, w.FillRegisters(t.Context()))
	w.Start(t.Context())
	atWork := func(since int64) {
		await(t, "clients", func(context.Context) error { return unless(w.Idle(since) == "", "%s is idle", w.Idle(since)) })
	}
	atWork(0)
	add()
	atWork(rec.Now())
	all, commit := w.KeepOpen()
	defer commit()
	await(t, "an open transaction", func(context.Context) error { return unless(all(), "none") })
	clients.cut()
	// Without the coordinators' topics nearly all of the patience is spent waiting for the open transactions.
	gregor.do("switch", "--wait", "--patience", "10s")
	switched := rec.Now()
	clients.lead(gregor)
	commit()
	atWork(rec.Now())
	w.Quiet()
	must(t, w.Drain(limited(t)))
	must(t, w.Final(t.Context(), patience))

	options := check.Options{Final: true, Banks: []string{work.BankTopic + suffix}}
	for _, p := range work.Pipes(nil) {
		options.Pipes = append(options.Pipes, check.Pipe{In: p[0] + suffix, Out: p[1] + suffix})
	}
	ops := rec.History()
	if gregor.status().Groups == "offsets" {
		history.Regrouped(ops, switched)
	}
	report := check.Run(ops, options)
	t.Logf("%sclients that gave up: %q", report.Summary(), w.Restarts())
	if len(report.Findings) > 0 {
		t.Error("there are findings")
	}
	switch s := gregor.status(); {
	case s.Groups == "log" && len(w.Restarts()) > 0:
		t.Error("clients gave up")
	case s.Groups == "offsets" && s.Switch.Aborted == 0:
		t.Error("the switch aborted no transaction, though one was open")
	}
}
