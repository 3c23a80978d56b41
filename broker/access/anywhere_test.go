package access

import (
	"testing"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/metadata"
)

// An idempotent producer has to be allowed to write to some topic. The default for topics
// without entries is enough for that, as in Kafka.
func TestAnywhereByDefault(t *testing.T) {
	for _, c := range []struct {
		everyone, name string
		pattern        metadata.ACLPattern
		want           bool
	}{
		{"true", "secret", metadata.ACLPatternLiteral, true},
		{"true", "s", metadata.ACLPatternPrefixed, true},
		{"true", "*", metadata.ACLPatternLiteral, false},
		{"false", "secret", metadata.ACLPatternLiteral, false},
	} {
		acls := aclsOf(t, metadata.ACL{
			ACLResource: metadata.ACLResource{Type: metadata.ACLTopic, Pattern: c.pattern, Name: c.name},
			ACLEntry:    metadata.ACLEntry{Principal: "User:alice", Host: "*", Operation: metadata.ACLWrite, Permission: metadata.ACLAllow},
		})
		a := newAuthorizer(t, zerolog.Nop(), "allow.everyone.if.no.acl.found", c.everyone)
		a.acls = acls
		if d := a.Decide(Client{Principal: "User:bob"}, Question{Operation: metadata.ACLWrite, Type: metadata.ACLTopic, Anywhere: true}); d.Allowed != c.want {
			t.Errorf("%+v: %v", c, d)
		}
	}
}

func TestAllowsAll(t *testing.T) {
	acl := func(user string, permission metadata.ACLPermission, pattern metadata.ACLPattern, name string) metadata.ACL {
		return metadata.ACL{
			ACLResource: metadata.ACLResource{Type: metadata.ACLTopic, Pattern: pattern, Name: name},
			ACLEntry:    metadata.ACLEntry{Principal: "User:" + user, Host: "*", Operation: metadata.ACLRead, Permission: permission},
		}
	}
	const allow, deny, literal, prefixed = metadata.ACLAllow, metadata.ACLDeny, metadata.ACLPatternLiteral, metadata.ACLPatternPrefixed
	for name, c := range map[string]struct {
		everyone string
		acls     []metadata.ACL
		want     bool
	}{
		"a wildcard":                   {"false", []metadata.ACL{acl("bob", allow, literal, "*"), acl("alice", deny, literal, "a")}, true},
		"a prefix":                     {"false", []metadata.ACL{acl("bob", allow, prefixed, "a")}, false},
		"a wildcard with an exception": {"false", []metadata.ACL{acl("bob", allow, literal, "*"), acl("bob", deny, prefixed, "a")}, false},
		"open, with own ACLs":          {"true", []metadata.ACL{acl("bob", allow, literal, "a")}, true},
		"open, with another's prefix":  {"true", []metadata.ACL{acl("bob", allow, literal, "a"), acl("alice", allow, prefixed, "a")}, false},
	} {
		a := newAuthorizer(t, zerolog.Nop(), "allow.everyone.if.no.acl.found", c.everyone)
		a.acls = aclsOf(t, c.acls...)
		if got := a.AllowsAll(Client{Principal: "User:bob"}, metadata.ACLRead, metadata.ACLTopic); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func aclsOf(t *testing.T, acls ...metadata.ACL) func() *metadata.ACLSet {
	t.Helper()
	img := metadata.Empty()
	for _, acl := range acls {
		_, plans := metadata.CreateACLs(img, []metadata.ACL{acl})
		var err error
		if img, err = img.With(plans[0].Commit); err != nil {
			t.Fatal(err)
		}
	}
	return img.ACLs
}
