package cluster

import (
	"encoding/base64"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	saslplain "github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func as(t *testing.T, n *clustertest.Node, login kgo.Opt) *kgo.Client {
	t.Helper()
	return n.Client(kgo.SeedBrokers(n.Addr("SASL")), login)
}

func answered[R any](t *testing.T, c *kgo.Client, req kmsg.Request) R {
	t.Helper()
	resp, err := c.Request(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}
	return resp.(R)
}

// The way of a delegation token, and who may do what with it.
func TestDelegationTokens(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		n := clustertest.StartSecured(t, cluster, testutil.NewAuthority(t), "delegation.token.secret.key=tokensecret", "delegation.token.expiry.check.interval.ms=20")
		user := func(name string) kgo.Opt {
			return kgo.SASL(saslplain.Auth{User: name, Pass: name + "-secret"}.AsMechanism())
		}
		alice, bob := as(t, n, user("alice")), as(t, n, user("bob"))
		create := kmsg.NewPtrCreateDelegationTokenRequest()
		create.MaxLifetimeMillis = 60_000
		renewer := kmsg.NewCreateDelegationTokenRequestRenewer()
		renewer.PrincipalType, renewer.PrincipalName = "User", "carol"
		create.Renewers = append(create.Renewers, renewer)
		made := answered[*kmsg.CreateDelegationTokenResponse](t, alice, create)
		if made.ErrorCode != 0 || made.PrincipalName != "alice" || len(made.TokenID) != 22 || len(made.HMAC) != 64 || made.MaxTimestamp != made.IssueTimestamp+60_000 {
			t.Fatalf("%+v", made)
		}

		// Whoever has it is alice at once, but may make no tokens, nor log in without saying
		// that it is one.
		token := scram.Auth{User: made.TokenID, Pass: base64.StdEncoding.EncodeToString(made.HMAC), IsToken: true}
		for name, m := range map[string]kgo.Opt{"256": kgo.SASL(token.AsSha256Mechanism()), "512": kgo.SASL(token.AsSha512Mechanism())} {
			c := as(t, n, m)
			if got := answered[*kmsg.CreateDelegationTokenResponse](t, c, create); got.ErrorCode != kerr.DelegationTokenRequestNotAllowed.Code || got.PrincipalName != "alice" {
				t.Errorf("%s: %+v", name, got)
			}
		}
		plainLogin := token
		plainLogin.IsToken = false
		if err := as(t, n, kgo.SASL(plainLogin.AsSha256Mechanism())).Ping(t.Context()); err == nil {
			t.Error("a token passes for a user")
		}

		describe := kmsg.NewPtrDescribeDelegationTokenRequest()
		if got := answered[*kmsg.DescribeDelegationTokenResponse](t, alice, describe); len(got.TokenDetails) != 1 || len(got.TokenDetails[0].Renewers) != 1 {
			t.Errorf("alice sees %+v", got)
		}
		describe.Owners = []kmsg.DescribeDelegationTokenRequestOwner{} // the current user's, as Kafka's tool says it
		if got := answered[*kmsg.DescribeDelegationTokenResponse](t, alice, describe); len(got.TokenDetails) != 1 {
			t.Errorf("alice has %+v", got)
		}
		describe.Owners = nil
		if got := answered[*kmsg.DescribeDelegationTokenResponse](t, bob, describe); got.ErrorCode != 0 || len(got.TokenDetails) != 0 {
			t.Errorf("bob sees %+v", got)
		}
		anonymous := n.Client(kgo.SeedBrokers(n.Addr("INT")))
		defer anonymous.Close()
		if got := answered[*kmsg.DescribeDelegationTokenResponse](t, anonymous, describe); got.ErrorCode != kerr.DelegationTokenRequestNotAllowed.Code {
			t.Errorf("anonymous: %+v", got)
		}

		renew := kmsg.NewPtrRenewDelegationTokenRequest()
		renew.HMAC, renew.RenewTimeMillis = made.HMAC, 30_000
		if got := answered[*kmsg.RenewDelegationTokenResponse](t, bob, renew); got.ErrorCode != kerr.DelegationTokenOwnerMismatch.Code {
			t.Errorf("bob renews: %+v", got)
		}
		if got := answered[*kmsg.RenewDelegationTokenResponse](t, alice, renew); got.ErrorCode != 0 || got.ExpiryTimestamp > made.MaxTimestamp || got.ExpiryTimestamp < time.Now().UnixMilli() {
			t.Errorf("alice renews: %+v", got)
		}
		expire := kmsg.NewPtrExpireDelegationTokenRequest()
		expire.HMAC, expire.ExpiryPeriodMillis = made.HMAC, 1
		if got := answered[*kmsg.ExpireDelegationTokenResponse](t, alice, expire); got.ErrorCode != 0 {
			t.Errorf("alice ends it: %+v", got)
		}
		clustertest.TrueWithin(t, 10*time.Second, "the expired token is removed", func() bool { return n.Image().Tokens() == nil })
		if got := answered[*kmsg.RenewDelegationTokenResponse](t, alice, renew); got.ErrorCode != kerr.DelegationTokenNotFound.Code {
			t.Errorf("alice renews what is gone: %+v", got)
		}
		if err := as(t, n, kgo.SASL(token.AsSha256Mechanism())).Ping(t.Context()); err == nil {
			t.Error("an expired token logs in")
		}
	})
}

// Tokens of others take rights: CREATE_TOKENS to make them, DESCRIBE_TOKENS on the owner or
// DESCRIBE on the token to see them.
func TestTokensForOthers(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := clustertest.StartSecured(t, c, testutil.NewAuthority(t), "delegation.token.secret.key=tokensecret",
			"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS")
		bob := as(t, n, kgo.SASL(saslplain.Auth{User: "bob", Pass: "bob-secret"}.AsMechanism()))
		grant := func(o metadata.ACLOperation, on metadata.ACLResourceType, name string) {
			r := right{o, on, name}.entry(metadata.ACLAllow)
			r.Principal = "User:bob"
			if got, err := n.Controller.CreateACLs(t.Context(), []metadata.ACL{r}); err != nil || got[0].Err != nil {
				t.Fatal(got, err)
			}
		}
		create := kmsg.NewPtrCreateDelegationTokenRequest()
		kind, name := "User", "alice"
		create.OwnerPrincipalType, create.OwnerPrincipalName, create.MaxLifetimeMillis = &kind, &name, -1
		if got := answered[*kmsg.CreateDelegationTokenResponse](t, bob, create); got.ErrorCode != kerr.DelegationTokenAuthorizationFailed.Code {
			t.Fatalf("without a right: %+v", got)
		}
		grant(metadata.ACLCreateTokens, metadata.ACLUser, "User:alice")
		made := answered[*kmsg.CreateDelegationTokenResponse](t, bob, create)
		if made.ErrorCode != 0 || made.PrincipalName != "alice" || made.TokenRequesterPrincipalName != "bob" {
			t.Fatalf("%+v", made)
		}
		id := made.TokenID
		other := metadata.Token{ID: "other", Owner: "User:carol", Requester: "User:carol", Expires: made.MaxTimestamp, Most: made.MaxTimestamp}
		if got, err := n.Controller.ChangeTokens(t.Context(), []metadata.TokenChange{{New: &other}}); err != nil || got[0].Err != nil {
			t.Fatal(got, err)
		}
		sees := func() (ids []string) {
			for _, d := range answered[*kmsg.DescribeDelegationTokenResponse](t, bob, kmsg.NewPtrDescribeDelegationTokenRequest()).TokenDetails {
				ids = append(ids, d.TokenID)
			}
			slices.Sort(ids)
			return ids
		}
		if got := sees(); !slices.Equal(got, []string{id}) {
			t.Errorf("bob sees %v, his is %s", got, id)
		}
		grant(metadata.ACLDescribeTokens, metadata.ACLUser, "User:carol")
		if got := sees(); len(got) != 2 {
			t.Errorf("with the right bob sees %v", got)
		}
	})
}
