package follow

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
)

func TestActivity(t *testing.T) {
	const never = replication.Unknown
	for _, c := range []struct {
		shadow replication.Shadow
		want   activity
	}{
		{replication.Shadow{SourceEnd: replication.Unknown, SinceWritten: never}, activityUnknown},
		{replication.Shadow{SourceEnd: 5, SinceWritten: never, Watched: 59 * time.Second}, activityUnknown},
		{replication.Shadow{SourceEnd: 5, SinceWritten: never, Watched: time.Minute}, activityIdle},
		{replication.Shadow{SourceEnd: 0, SinceWritten: never}, activityIdle},
		{replication.Shadow{SourceEnd: 5, SinceWritten: 59 * time.Second, Watched: time.Hour}, activityWritten},
		{replication.Shadow{SourceEnd: 5, SinceWritten: time.Minute, Watched: time.Hour}, activityIdle},
	} {
		if got := activityOf(c.shadow); got != c.want {
			t.Errorf("%+v: %d, want %d", c.shadow, got, c.want)
		}
	}
}

func TestClusterACLsThatAreCopied(t *testing.T) {
	acl := func(permission metadata.ACLPermission, principal string, op metadata.ACLOperation) metadata.ACL {
		return metadata.ACL{
			ACLResource: metadata.ACLResource{Type: metadata.ACLCluster, Name: metadata.ACLClusterName, Pattern: metadata.ACLPatternLiteral},
			ACLEntry:    metadata.ACLEntry{Principal: principal, Host: "*", Operation: op, Permission: permission},
		}
	}
	here := []metadata.ACL{acl(metadata.ACLAllow, "User:node", metadata.ACLClusterAction), acl(metadata.ACLAllow, "User:app", metadata.ACLCreate)}
	for a, want := range map[metadata.ACL]bool{
		acl(metadata.ACLAllow, "User:app", metadata.ACLCreate):   false,
		acl(metadata.ACLDeny, "User:app", metadata.ACLAll):       true,
		acl(metadata.ACLDeny, "User:*", metadata.ACLCreate):      true,
		acl(metadata.ACLDeny, "User:*", metadata.ACLAlter):       false,
		acl(metadata.ACLDeny, "User:ANONYMOUS", metadata.ACLAll): false,
		acl(metadata.ACLDeny, "Group:devs", metadata.ACLAlter):   true,
		acl(metadata.ACLDeny, "Group:devs", metadata.ACLCreate):  true,
		acl(metadata.ACLDeny, "User:node", metadata.ACLAll):      false,
	} {
		if copied, left := aclsToCopy([]metadata.ACL{a}, here, true); len(copied)+len(left) != 1 || (len(copied) == 1) != want {
			t.Errorf("%v: copied %v, left %v", a, copied, left)
		}
		if copied, _ := aclsToCopy([]metadata.ACL{a}, nil, true); len(copied) > 0 {
			t.Errorf("%v would close a cluster whose nodes rely on the default", a)
		}
	}
	here = []metadata.ACL{acl(metadata.ACLAllow, "Group:ops", metadata.ACLAll)}
	if copied, _ := aclsToCopy([]metadata.ACL{acl(metadata.ACLDeny, "User:op", metadata.ACLAlter)}, here, false); len(copied) == 0 {
		t.Error("a grant for a group lifts the DENY of a user who may be no member")
	}
}

func TestPrefixMatcher(t *testing.T) {
	for _, c := range []struct {
		pattern, prefix string
		want            bool
	}{
		{"", "x", true},
		{"orders|pay.*", "ord", true},
		{"orders|pay.*", "payments.", true},
		{"orders|pay.*", "orders.", false},
		{"orders|pay.*", "audit", false},
		{"(?i)^(eu|us)-[a-z]+$", "US-x", true},
		{"(eu|us)-[a-z]+", "us-1", false},
	} {
		if got := prefixMatcher(c.pattern)(c.prefix); got != c.want {
			t.Errorf("%q with the prefix %q: %v", c.pattern, c.prefix, got)
		}
	}
}

// Every prefix of a matching name must be accepted, or a hidden topic would go unnoticed.
func FuzzPrefixMatcher(f *testing.F) {
	f.Add("orders|pay.*", "payments")
	f.Add(`(?i)a{2,3}\b.[^x]*`, "aA-yz")
	f.Fuzz(func(t *testing.T, pattern, name string) {
		whole, err := metadata.WholeNames(pattern)
		if err != nil || !whole.MatchString(name) {
			return
		}
		mayMatch := prefixMatcher(pattern)
		for n := range name {
			if !mayMatch(name[:n]) {
				t.Fatalf("%q matches %q, but its prefix %q is rejected", pattern, name, name[:n])
			}
		}
	})
}

func TestSourceClientsAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Options{})
		for range 3 {
			s.NoteSourceClient("10.0.0.1", "User:app", "shop")
		}
		if !s.IsSourceClient("10.0.0.1", "User:app", "shop") || s.IsSourceClient("10.0.0.1", "User:admin", "shop") || len(s.clients.unannounced) != 1 {
			t.Fatalf("%v, announcing %v", s.clients.until, s.clients.unannounced)
		}
		time.Sleep(clientMemory)
		if s.IsSourceClient("10.0.0.1", "User:app", "shop") || s.clients.count() > 0 {
			t.Errorf("still known: %v", s.clients.until)
		}
	})
}
