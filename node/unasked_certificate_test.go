package node

import (
	"crypto/x509/pkix"
	"testing"

	"github.com/gregor-broker/gregor/internal/testutil"
	"github.com/gregor-broker/gregor/metadata"
)

// Kafka's controller asks for no certificate without ssl.client.auth, so its brokers are anonymous.
// Ours does ask, and what a broker shows must not leave it with less.
func TestUnaskedCertificateTakesNoRightAway(t *testing.T) {
	t.Parallel()
	const anonymous = "super.users=User:ANONYMOUS"
	for name, c := range map[string]struct {
		lines   []string
		reaches bool
	}{
		"anonymous super user":  {[]string{anonymous}, true},
		"no rule for the name":  {[]string{anonymous, "ssl.principal.mapping.rules=RULE:^CN=(.*),OU=users$/$1/"}, true},
		"name is a super user":  {[]string{"super.users=User:CN=broker"}, true},
		"neither":               {nil, false},
		"no rule and no right":  {[]string{"ssl.principal.mapping.rules=RULE:^CN=(.*),OU=users$/$1/"}, false},
		"certificate asked for": {[]string{anonymous, "ssl.client.auth=requested"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := testutil.NewAuthority(t)
			cluster := newCluster(t, 1, append(append(between(t, a, "SSL"), "ssl.client.auth=none"), c.lines...)...)
			cluster.start("controller", 1)
			if got := reachesStore(t, a, cluster.nodes[1], a.Store(t.TempDir(), "broker.pem", pkix.Name{CommonName: "broker"})); got != c.reaches {
				t.Errorf("reaches the store: %v", got)
			}
		})
	}
}

func TestUnaskedCertificateFollowsTheEntriesForAnonymous(t *testing.T) {
	t.Parallel()
	a := testutil.NewAuthority(t)
	c := newCluster(t, 1, append(between(t, a, "SSL"), "ssl.client.auth=none")...)
	c.start("controller", 1)
	broker := a.Store(t.TempDir(), "broker.pem", pkix.Name{CommonName: "broker"})
	for _, permission := range []metadata.ACLPermission{metadata.ACLAllow, metadata.ACLDeny} {
		setClusterAction(t, c.nodes[1], "User:ANONYMOUS", permission)
		if got := reachesStore(t, a, c.nodes[1], broker); got != (permission == metadata.ACLAllow) {
			t.Errorf("%v: reaches the store: %v", permission, got)
		}
	}
}
