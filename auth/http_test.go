package auth

import "testing"

// The rows are those of the table in docs/reference/http.md.
func TestNeedsLogin(t *testing.T) {
	var (
		local   = OriginOf("127.0.0.1:1", "localhost:9644", nil)
		remote  = OriginOf("192.0.2.7:1", "192.0.2.1:9644", nil)
		proxied = OriginOf("127.0.0.1:1", "localhost:9644", map[string][]string{"X-Forwarded-For": {"192.0.2.7"}})
		rebound = OriginOf("127.0.0.1:1", "other.example", nil)
	)
	actions := []HTTPAction{UseAPI, ChangeSchemas, ControlTests, ChangeEncryptionKeys, UseConsole, ReadLink, ChangeAccess, ChangeLink, ReadProtectedMetrics}
	for name, c := range map[string]struct {
		policy HTTPPolicy
		from   HTTPOrigin
		want   string // L for each action that needs a login
	}{
		"open, local":                {HTTPPolicy{AnonymousRemote: true, AnonymousLocal: true}, local, "........L"},
		"open, remote":               {HTTPPolicy{AnonymousRemote: true, AnonymousLocal: true}, remote, "....LLLLL"},
		"open, proxied":              {HTTPPolicy{AnonymousRemote: true, AnonymousLocal: true}, proxied, "....LLLLL"},
		"open, rebound":              {HTTPPolicy{AnonymousRemote: true, AnonymousLocal: true, Testing: true}, rebound, "....LLLLL"},
		"open with ACLs, remote":     {HTTPPolicy{AnonymousRemote: true, AnonymousLocal: true, Authorizes: true}, remote, ".......LL"},
		"loopback only, remote":      {HTTPPolicy{AnonymousLocal: true}, remote, "...LLLLLL"},
		"for tests, remote":          {HTTPPolicy{AnonymousLocal: true, Testing: true}, remote, "...L...LL"},
		"SASL, local":                {HTTPPolicy{Authenticates: true}, local, ".LLLLLLLL"},
		"SASL for tests, local":      {HTTPPolicy{Authenticates: true, Testing: true}, local, ".LLLLLLLL"},
		"SASL and ACLs, local":       {HTTPPolicy{Authenticates: true, Authorizes: true}, local, "LLLLLLLLL"},
		"SASL and loopback, local":   {HTTPPolicy{AnonymousLocal: true, Authenticates: true, Authorizes: true}, local, "......LLL"},
		"SASL and loopback, rebound": {HTTPPolicy{AnonymousLocal: true, Authenticates: true, Authorizes: true}, rebound, "LLLLLLLLL"},
	} {
		got := ""
		for _, action := range actions {
			got += map[bool]string{true: "L", false: "."}[c.policy.NeedsLogin(action, c.from)]
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
		if c.policy.NeedsLogin(ReadSchemas, c.from) != c.policy.NeedsLogin(ChangeSchemas, c.from) {
			t.Errorf("%s: reading schemas is not protected as changing them is", name)
		}
		if c.policy.NeedsLogin(ChangeBucket, c.from) != c.policy.NeedsLogin(ChangeLink, c.from) {
			t.Errorf("%s: the bucket is not protected as a link is", name)
		}
	}
}
