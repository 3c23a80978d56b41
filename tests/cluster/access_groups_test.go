package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/transcript"
)

var withGroups = []string{
	"authorizer.class.name=" + access.StandardAuthorizer, "super.users=User:alice;User:ANONYMOUS", "sasl.oauthbearer.groups.claim.name=groups",
	"offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1",
}

// member returns a token of ada that lasts a day.
func (i *tokenIssuer) member(groups ...string) string {
	return i.sign(i.content("EdDSA", "ada", auth.Claims{"groups": groups, "exp": time.Now().Add(24 * time.Hour).Unix()}))
}

// presentToken authenticates a connection, also for a second time. It returns the broker's objection.
func presentToken(client *transcript.Client, token string) string {
	<-time.After(time.Second) // the least time between two authentications
	client.Ask(&kmsg.SASLHandshakeRequest{Mechanism: auth.OAuthBearer}, 1)
	resp := client.Ask(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("n,,\x01auth=Bearer " + token + "\x01\x01")}, 1)
	return string(resp.(*kmsg.SASLAuthenticateResponse).SASLAuthBytes)
}

// startForMember starts a broker with the topic t, and connects as a member of the group team.
func (i *tokenIssuer) startForMember(t *testing.T, c *clustertest.Cluster, lines ...string) *guarded {
	t.Helper()
	n := i.startBroker(t, c, slices.Concat(withGroups, lines)...)
	n.CreateTopic("t", 1, 1)
	g := &guarded{Client: clustertest.NewTranscript(t, n), node: n}
	presentToken(g.Client, i.member("other", "team"))
	return g
}

func (r right) of(principal string, permission metadata.ACLPermission) metadata.ACL {
	acl := r.entry(permission)
	acl.Principal = principal
	return acl
}

// fetchSession returns a function that reports whether the next fetch of one session may read the topic t.
func fetchSession(g *guarded) func() bool {
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.SessionEpoch = -1, 0
	req.Topics = []kmsg.FetchRequestTopic{{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{kmsg.NewFetchRequestTopicPartition()}}}
	return func() bool {
		resp := g.Ask(req, 12).(*kmsg.FetchResponse)
		if resp.SessionID == 0 {
			g.T.Fatalf("no session: %+v", resp)
		}
		req.SessionID, req.SessionEpoch, req.Topics = resp.SessionID, req.SessionEpoch+1, nil
		return len(resp.Topics) == 0 || resp.Topics[0].Partitions[0].ErrorCode != kerr.TopicAuthorizationFailed.Code
	}
}

func TestGroupACLsEndWithTheToken(t *testing.T) {
	issuer := startIssuer(t)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		g := issuer.startForMember(t, c, "create.acls=Allow Group:team Read Topic:LITERAL:t;Deny Group:guests Read Topic:LITERAL:t")
		mayFetch := fetchSession(g)
		for _, groups := range []string{"team", "", "team", "team guests", "team", "Team"} {
			presentToken(g.Client, issuer.member(strings.Fields(groups)...))
			if got := mayFetch(); got != (groups == "team") {
				t.Errorf("with the groups %q, the fetch is allowed: %t", groups, got)
			}
		}
	})
}

func awaitFinding(n *clustertest.Node, parts ...string) {
	n.Eventually("a finding", func() error {
		_, report := n.Do("GET", "/doctor", "", "Authorization", "Basic YWxpY2U6cHc=") // alice:pw
		return clustertest.Contains(strings.ReplaceAll(report, `\"`, `"`), parts...)
	})
}

func TestGroupACLsNeedTheSetting(t *testing.T) {
	issuer := startIssuer(t)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		g := issuer.startForMember(t, c, "sasl.oauthbearer.groups.claim.name=", "create.acls=Allow Group:team Read Topic:LITERAL:t")
		if fetchSession(g)() {
			t.Error("a stored ACL has begun to match")
		}
		awaitFinding(g.node, "ACLs for groups have no effect on the listener CLIENTS")
	})
}

func TestOlderNodeDoesNotLiftAGroupsDeny(t *testing.T) {
	issuer := startIssuer(t)
	for key, record := range map[string]string{"brokers/live/3": `{"v":1,"ready":true}`, "controller": `{"v":1,"id":3}`} {
		clustertest.RunCase(t, key, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			g := issuer.startForMember(t, c, "create.acls=Allow User:* Read Topic:LITERAL:t;Deny Group:guests Read Topic:LITERAL:t")
			mayFetch := fetchSession(g)
			put := metadata.Op{Kind: metadata.OpPut, Key: key, Value: []byte(record)}
			if _, err := g.node.Store.Txn(t.Context(), metadata.Txn{Then: []metadata.Op{put}}); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			if older := g.node.Controller.Image().IncompatibleNodes(); !slices.Equal(older, []int32{3}) {
				t.Fatalf("the older nodes are %v", older)
			}
			for group, want := range map[string]bool{"guests": false, "team": true} {
				presentToken(g.Client, issuer.member(group))
				if got := mayFetch(); got != want {
					t.Errorf("in the group %s, the fetch is allowed: %t", group, got)
				}
			}
		})
	}
}

func TestGroupACLsHoldAtTheRegistrysLeader(t *testing.T) {
	issuer := startIssuer(t)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		for id := int32(1); id <= 2; id++ {
			c.Start(id, append(slices.Concat(issuer.trustedBy("clients"), withGroups),
				fmt.Sprintf("listeners=PLAINTEXT://%[1]s:9092,CLIENTS://%[1]s:9094", clustertest.IP(id)), "inter.broker.listener.name=PLAINTEXT",
				"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CLIENTS:SASL_PLAINTEXT",
				"create.acls=Allow Group:team Read Topic:PREFIXED:_schemas/shop.;Deny Group:guests Read Topic:LITERAL:_schemas/shop.wages")...)
		}
		for _, subject := range []string{"other", "shop.orders", "shop.wages"} {
			registerWithToken(c.Node(1), issuer.token("alice"), subject)
		}
		for id, n := range c.Nodes() {
			_, got := n.Request("GET", n.SchemaRegistryURL()+"/subjects", "", "Authorization", "Bearer "+issuer.member("team", "guests"))
			if got != `["shop.orders"]` {
				t.Errorf("broker %d lists %s", id, got)
			}
		}
	})
}

// A delegation token has no groups, so it would escape each DENY for a group.
func TestSessionWithGroupsCreatesNoDelegationToken(t *testing.T) {
	issuer := startIssuer(t)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		g := issuer.startForMember(t, c, "delegation.token.secret.key="+delegationSecret)
		create := func() *kmsg.CreateDelegationTokenResponse {
			return g.Ask(&kmsg.CreateDelegationTokenRequest{}, 3).(*kmsg.CreateDelegationTokenResponse)
		}
		if code := create().ErrorCode; code != kerr.DelegationTokenRequestNotAllowed.Code || len(g.node.Image().Tokens().All()) > 0 {
			t.Fatalf("a member gets %v", kerr.ErrorForCode(code))
		}
		c.AwaitLine("the client's OAuth token has groups")

		presentToken(g.Client, issuer.member())
		created := create()
		if created.ErrorCode != 0 {
			t.Fatalf("a user without groups gets %v", kerr.ErrorForCode(created.ErrorCode))
		}
		presentToken(g.Client, issuer.member("team"))
		expired := g.Ask(&kmsg.ExpireDelegationTokenRequest{HMAC: created.HMAC, ExpiryPeriodMillis: -1}, 2).(*kmsg.ExpireDelegationTokenResponse)
		if expired.ErrorCode != 0 {
			t.Errorf("a member cannot expire an earlier token: %v", kerr.ErrorForCode(expired.ErrorCode))
		}
	})
}
