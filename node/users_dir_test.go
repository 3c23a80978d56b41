package node_test

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/node/internal/users"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

func writePasswords(t *testing.T, dir string, files map[string]string) string {
	t.Helper()
	for name, text := range files {
		next := filepath.Join(dir, ".next")
		if err := errors.Join(os.WriteFile(next, []byte(text), 0o600), os.Rename(next, filepath.Join(dir, name))); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func expectScramLogin(t *testing.T, n *clustertest.Node, user, password string, want bool) {
	t.Helper()
	login := scram.Auth{User: user, Pass: password}
	for _, mechanism := range []sasl.Mechanism{login.AsSha256Mechanism(), login.AsSha512Mechanism()} {
		c := n.Client(kgo.SeedBrokers(n.Addr("SASL")), kgo.SASL(mechanism), kgo.RequestRetries(0))
		if err := c.Ping(t.Context()); (err == nil) != want {
			t.Errorf("%s with %q by %s: %v", user, password, mechanism.Name(), err)
		}
		c.Close()
	}
}

func awaitCredentials(t *testing.T, n *clustertest.Node, done func(*metadata.ScramSet) bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := n.Controller.Await(ctx, func(img *metadata.Image) bool { return done(img.Scram()) }); err != nil {
		t.Fatal(err)
	}
}

func TestUsersDir(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		dir := writePasswords(t, t.TempDir(), map[string]string{"alice": "one\n", "bob": "two", "carol": "three"})
		o, lines := node.Options{Store: memstore.New()}, []string{
			"log.dirs=" + t.TempDir(), "users.dir=" + dir, "listeners=PLAINTEXT://127.0.0.1:0,SASL://127.0.0.1:0",
			"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL:SASL_PLAINTEXT", "sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512",
			"listener.name.sasl.scram-sha-256.sasl.jaas.config=" + clustertest.ScramEntry, "listener.name.sasl.scram-sha-512.sasl.jaas.config=" + clustertest.ScramEntry,
		}
		id := func(user string) metadata.ScramID {
			return metadata.ScramID{User: user, Mechanism: metadata.ScramSHA256}
		}
		n := c.StandaloneWith(o, lines...)
		expectScramLogin(t, n, "alice", "one", true)
		first := n.Image().Scram()

		writePasswords(t, dir, map[string]string{"alice": "new"})
		awaitCredentials(t, n, func(s *metadata.ScramSet) bool { return s.Get(id("alice")) != first.Get(id("alice")) })
		expectScramLogin(t, n, "alice", "one", false)
		expectScramLogin(t, n, "alice", "new", true)
		n.Stop()

		// Without users.dir, its former users are ordinary users.
		n = c.StandaloneWith(o, slices.Delete(slices.Clone(lines), 1, 2)...)
		byHand := []metadata.ScramUpsertion{{ScramID: id("alice"), Iterations: 4096}, {ScramID: id("dave"), Iterations: 4096}}
		if r, err := n.Controller.AlterScram(t.Context(), nil, byHand); err != nil || r[0].Err != nil || r[1].Err != nil {
			t.Fatal(r, err)
		}
		n.Stop()
		if err := os.Remove(filepath.Join(dir, "bob")); err != nil {
			t.Fatal(err)
		}
		n = c.StandaloneWith(o, lines...)
		expectScramLogin(t, n, "alice", "new", true)
		expectScramLogin(t, n, "bob", "two", false)
		last := n.Image().Scram()
		if last.Get(id("dave")) == nil {
			t.Error("a user that never had a file was deleted")
		}
		if !bytes.Equal(last.Get(id("carol")).Salt, first.Get(id("carol")).Salt) {
			t.Error("an unchanged password was stored again")
		}

		// Neither a folder that is gone nor the folder of a controller that stands by deletes anybody.
		removed := t.TempDir()
		gone, goneErr := users.OpenDir(removed, n.ID(), n.Controller, n.Log)
		standby, standbyErr := users.OpenDir(t.TempDir(), n.ID()+1, n.Controller, n.Log)
		if err := errors.Join(goneErr, standbyErr, os.Remove(removed)); err != nil {
			t.Fatal(err)
		}
		if a, b := gone.Apply(t.Context()), standby.Apply(t.Context()); a == nil || b != nil || n.Image().Scram() != last {
			t.Errorf("%v, %v; users: %v", a, b, n.Image().Scram().IDs())
		}
	})
}

func TestAChangeThatUsersDirWouldUndoIsRejected(t *testing.T) {
	dir := writePasswords(t, t.TempDir(), map[string]string{"changed": "one", "deleted": "two", "same": "three"})
	clustertest.Run(t, clustertest.Options{Nodes: 2, Voters: 1, Settings: []string{"users.dir=" + dir}}, func(t *testing.T, c *clustertest.Cluster) {
		set := func(user, password string) kadm.UpsertSCRAM {
			return kadm.UpsertSCRAM{User: user, Mechanism: kadm.ScramSha512, Iterations: 4096, Password: password}
		}
		altered, err := kadm.NewClient(c.Node(2).Client()).AlterUserSCRAMs(t.Context(),
			[]kadm.DeleteSCRAM{{User: "deleted", Mechanism: kadm.ScramSha256}}, []kadm.UpsertSCRAM{set("changed", "new"), set("same", "three"), set("other", "four")})
		if err != nil || len(altered) != 4 {
			t.Fatal(altered, err)
		}
		for user, r := range altered {
			rejected := errors.Is(r.Err, kerr.PolicyViolation) && strings.Contains(r.ErrMessage, "users.dir")
			if want := user == "changed" || user == "deleted"; rejected != want || !want && r.Err != nil {
				t.Errorf("%s: %v, %s", user, r.Err, r.ErrMessage)
			}
		}
		if c.Node(1).Image().Scram().Get(metadata.ScramID{User: "deleted", Mechanism: metadata.ScramSHA256}) == nil {
			t.Error("a rejected deletion was carried out")
		}
	})
}

func TestAControllerWarnsOfUsersThatItWouldDelete(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Standalone("users.dir=" + writePasswords(t, t.TempDir(), map[string]string{"admin": "one", "shop": "two"}))
		var log bytes.Buffer
		_, err := users.OpenDir(writePasswords(t, t.TempDir(), map[string]string{"shop": "two"}), n.ID()+1, n.Controller, zerolog.New(&log))
		if err != nil || !strings.Contains(log.String(), `"users":["admin"]`) {
			t.Errorf("%v: %s", err, &log)
		}
	})
}

func TestMissingUsersDirEndsTheStart(t *testing.T) {
	t.Parallel()
	v := clustertest.Values(t, "listeners=PLAINTEXT://127.0.0.1:0", "http.address=", "schema.registry.address=", "metadata.store=memory",
		"log.dirs="+t.TempDir(), "users.dir="+filepath.Join(t.TempDir(), "missing"))
	if _, err := clustertest.OnThisMachine(t).TryStart(node.Options{Config: v}); err == nil || !strings.Contains(err.Error(), "users.dir") {
		t.Error(err)
	}
}
