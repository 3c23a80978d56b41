package access

import (
	"bytes"
	"net/netip"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
)

func values(t *testing.T, settings ...string) *config.Values {
	t.Helper()
	src := config.Source{Name: "test.properties"}
	for i := 0; i < len(settings); i += 2 {
		src.Lines = append(src.Lines, config.Line{Key: settings[i], Value: settings[i+1], Line: i/2 + 1})
	}
	v, _, err := config.Build(src)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func none() *metadata.ACLSet { return nil }

func newAuthorizer(t *testing.T, log zerolog.Logger, settings ...string) *Authorizer {
	t.Helper()
	a, err := New(values(t, append([]string{"authorizer.class.name", StandardAuthorizer}, settings...)...), none, log)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func TestNew(t *testing.T) {
	if a, err := New(values(t), none, zerolog.Nop()); a != nil || err != nil {
		t.Errorf("without the key there is an authorizer: %v, %v", a, err)
	}
	for _, c := range []struct{ key, value, want string }{
		{"authorizer.class.name", "com.example.Ranger", "test.properties:1: authorizer.class.name: gregor has no com.example.Ranger"},
		{"super.users", "User:admin;bob", `test.properties:2: super.users: "bob": expected a principal`},
	} {
		settings := []string{"authorizer.class.name", StandardAuthorizer}
		if settings = append(settings, c.key, c.value); c.key == settings[0] {
			settings = settings[2:]
		}
		_, err := New(values(t, settings...), none, zerolog.Nop())
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s=%s: %v, want %q", c.key, c.value, err, c.want)
		}
	}
}

func TestDefaults(t *testing.T) {
	write := Question{Operation: metadata.ACLWrite, Type: metadata.ACLTopic, Name: "t"}
	for _, c := range []struct {
		everyone, principal, rule string
		allowed                   bool
	}{
		{"false", "User:CN=root, OU=ops", "SuperUser", true},
		{"false", "User:alice", "DefaultDeny", false},
		{"true", "User:alice", "DefaultAllow", true},
	} {
		a := newAuthorizer(t, zerolog.Nop(), "super.users", " User:admin ; User:CN=root, OU=ops;", "allow.everyone.if.no.acl.found", c.everyone)
		d := a.Decide(Client{Principal: c.principal}, write)
		if d.Allowed != c.allowed || d.String() != c.rule {
			t.Errorf("%s with everyone=%s: %v by %s", c.principal, c.everyone, d.Allowed, d)
		}
		write.Anywhere = !write.Anywhere
	}
}

func TestAudit(t *testing.T) {
	var out bytes.Buffer
	a := newAuthorizer(t, zerolog.New(&out).Level(zerolog.DebugLevel))
	alice := Client{Principal: "User:alice", Host: netip.MustParseAddr("127.0.0.1")}
	q := Question{Operation: metadata.ACLWrite, Type: metadata.ACLTopic, Name: "t1"}
	entry := &metadata.ACL{
		ACLResource: metadata.ACLResource{Type: metadata.ACLTopic, Pattern: metadata.ACLPatternLiteral, Name: "t1"},
		ACLEntry:    metadata.ACLEntry{Principal: "User:alice", Host: "*", Operation: metadata.ACLWrite, Permission: metadata.ACLAllow},
	}
	for _, c := range []struct {
		decision Decision
		direct   bool
		want     string
	}{
		{Decision{rule: "DefaultDeny"}, true, `{"level":"info","logger":"kafka.authorizer.logger","message":"Principal = User:alice is Denied operation = WRITE from host = 127.0.0.1 on resource = Topic:LITERAL:t1 for request = Produce with resourceRefCount = 2 based on rule DefaultDeny"}`},
		{Decision{Allowed: true, entry: entry}, true, `{"level":"debug","logger":"kafka.authorizer.logger","message":"Principal = User:alice is Allowed operation = WRITE from host = 127.0.0.1 on resource = Topic:LITERAL:t1 for request = Produce with resourceRefCount = 2 based on rule MatchingAcl(acl=StandardAcl[resourceType=TOPIC, resourceName=t1, patternType=LITERAL, principal=User:alice, host=*, operation=WRITE, permissionType=ALLOW])"}`},
		{Decision{rule: "DefaultDeny"}, false, ""}, // what the broker asks by itself is at trace
	} {
		out.Reset()
		a.Audit(alice, "Produce", q, c.decision, 2, c.direct)
		if got := strings.TrimSpace(out.String()); got != c.want {
			t.Errorf("got  %s\nwant %s", got, c.want)
		}
	}

	// The line also has the spelling of the metrics.
	out.Reset()
	a.Audit(alice, "CreateAcls", q, Decision{rule: "DefaultDeny"}, 1, true)
	if got := out.String(); !strings.Contains(got, `"api":"CreateACLs"`) || !strings.Contains(got, " for request = CreateAcls with ") {
		t.Errorf("the line lacks one of the two spellings: %s", got)
	}

	// What the log does not let through costs nothing.
	out.Reset()
	a.Level = func() zerolog.Level { return zerolog.InfoLevel }
	if n := testing.AllocsPerRun(100, func() { a.Audit(alice, "Produce", q, Decision{Allowed: true, entry: entry}, 1, true) }); n > 0 || out.Len() > 0 {
		t.Errorf("%v allocations for %q", n, out.String())
	}
}
