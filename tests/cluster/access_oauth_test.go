package cluster

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
	"github.com/gregor-broker/gregor/tests/kit/transcript"
)

func TestOAuthIssuerMayBeDown(t *testing.T) {
	issuer := startIssuer(t)
	issuer.down.Store(true)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := issuer.startBroker(t, c, "sasl.oauthbearer.jwks.endpoint.refresh.ms=60000")
		accepts := func() bool { return presentToken(clustertest.NewTranscript(t, n), issuer.token("ada")) == "" }
		if accepts() {
			t.Error("a token is accepted without keys")
		}
		awaitFinding(n, "token-keys", "rejects all tokens", "503")
		issuer.down.Store(false)
		clustertest.TrueWithin(t, 10*time.Second, "a token is accepted", accepts)

		issuer.down.Store(true)
		<-time.After(time.Minute)
		awaitFinding(n, "token-keys", "previous keys still work")
		if !accepts() {
			t.Error("the previous keys are gone")
		}
	})
}

func TestOAuthRejectionsReachTheDoctor(t *testing.T) {
	issuer, other := startIssuer(t), startIssuer(t)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := issuer.startBroker(t, c)
		registerWithToken(n, issuer.sign(issuer.content("EdDSA", "ada", auth.Claims{"aud": "mail"})), "s")
		awaitFinding(n, `it has "mail", and the broker expects "kafka"`)

		client := clustertest.NewTranscript(t, n)
		if told := presentToken(client, other.token("ada")); told != `{"status":"invalid_token"}` {
			t.Errorf("the client is told %s", told)
		}
		client.Conn.Close() // before the end of the exchange
		awaitFinding(n, `it has "mail"`, `it has "`+other.url+`", and the broker expects "`+issuer.url)
	})
}

func TestOAuthOnTheInterBrokerListenerAloneIsLogged(t *testing.T) {
	issuer := startIssuer(t)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := issuer.startBroker(t, c, twoClientListeners)
		c.AwaitLine("accept no tokens, because only the inter-broker listener does")
		registerWithToken(n, issuer.token("ada"), "s")
		c.AwaitLine("no listener for clients accepts signed tokens")
	})
}

func TestOAuthHeadersMayBeLarge(t *testing.T) {
	issuer := startIssuer(t)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := issuer.startBroker(t, c)
		for _, address := range []string{n.ConsoleURL() + "topics", n.SchemaRegistryURL() + "/subjects"} {
			if status, _ := n.Request("GET", address, "", "Authorization", "Bearer "+issuer.token("ada"), "Cookie", "a="+strings.Repeat("b", 100_000)); status != 200 {
				t.Errorf("%s: %d", address, status)
			}
		}
	})
}

func TestOAuthForALink(t *testing.T) {
	issuer := startIssuer(t)
	path := filepath.Join(t.TempDir(), "token")
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		to := c.Standalone("follow.token.endpoint.urls=file:" + path)
		from := issuer.startBroker(t, c, "listeners=LOCAL://127.0.0.1:0,CLIENTS://127.0.0.1:0", "inter.broker.listener.name=LOCAL")
		from.CreateTopic("orders", 1, 1)
		renewToken := func() {
			if err := os.WriteFile(path, []byte(issuer.token("link")), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		add := func(endpoint string) error {
			properties, err := source.Inline(map[string]string{
				"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "OAUTHBEARER", "sasl.oauthbearer.token.endpoint.url": endpoint,
			})
			if err == nil {
				_, err = to.Follow().Add(t.Context(), follow.AddRequest{Name: "old", Servers: []string{from.Addr("CLIENTS")}, Properties: properties})
			}
			return err
		}
		renewToken()
		if err := add("file:" + path + "2"); err == nil || !strings.Contains(err.Error(), "follow.token.endpoint.urls") {
			t.Errorf("a file that is not listed: %v", err)
		}
		if err := add("file:" + path); err != nil {
			t.Fatal(err)
		}
		for range 4 { // beyond the first token's lifetime and the clock skew
			<-time.After(30 * time.Second)
			renewToken()
		}
		from.Produce("orders", "a")
		to.WantValues("orders", "a")
		err := to.Follow().Change(t.Context(), "old", follow.Change{Servers: []string{from.Addr("LOCAL")}})
		if err == nil || !strings.Contains(err.Error(), "no new address") {
			t.Errorf("sending the token to another address: %v", err)
		}
	})
}

func TestOAuthListenersWithConflictingClaims(t *testing.T) {
	issuer := startIssuer(t)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		lines := append(slices.Concat(withGroups, issuer.trustedBy("more")), twoClientListeners, "listener.name.more.sasl.oauthbearer.groups.claim.name=roles")
		awaitFinding(issuer.startBroker(t, c, lines...), "The listeners CLIENTS and MORE of node 1 read different groups")
	})
}

func TestOAuthLinkCopiesNoTopicThatAGroupsDenialWouldNotProtect(t *testing.T) {
	issuer := startIssuer(t)
	for claims, warns := range quickCases(map[string]bool{"groups to ": true, "groups to groups": false, " to ": false}, "groups to ") {
		ofSource, claim, _ := strings.Cut(claims, " to ")
		clustertest.RunCase(t, claims, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			from := c.Standalone(append(slices.Clone(withGroups), "sasl.oauthbearer.groups.claim.name="+ofSource, "create.topics=wages,orders")...)
			(&guarded{clustertest.NewTranscript(t, from), from}).store(topicRight(metadata.ACLAll, "wages").of("Group:guests", metadata.ACLDeny))
			to := issuer.startBroker(t, c, append(slices.Clone(withGroups), "sasl.oauthbearer.groups.claim.name="+claim)...)
			expectWarning := func(where string, output any) {
				t.Helper()
				if strings.Contains(fmt.Sprint(output), "DENY ACLs for Group:guests have NO effect here") != warns {
					t.Errorf("%s: %v", where, output)
				}
			}
			for _, dryRun := range []bool{true, false} {
				survey, err := to.Follow().Add(t.Context(), follow.AddRequest{Name: "old", Servers: []string{from.Addr("")}, DryRun: dryRun})
				if err != nil {
					t.Fatal(err)
				}
				expectWarning("add", survey.Warnings)
			}
			<-time.After(time.Minute)
			if img := to.Image(); img.Topic("wages") == nil != warns || img.Topic("orders") == nil {
				t.Errorf("wages has a mirror: %t, and orders: %t", img.Topic("wages") != nil, img.Topic("orders") != nil)
			}
			_, status := to.Do("GET", "/follow", "", "Authorization", "Bearer "+issuer.token("alice"))
			expectWarning("status", status)
			result, err := to.Follow().Switch(t.Context(), "old", follow.SwitchRequest{})
			if switched := err == nil && result.Switched; switched == warns {
				t.Errorf("the cutover: %+v, %v", result, err)
			}
		})
	}
}

// forwardedWrite writes to a partition of the topic orders, and returns the name of the error code with the message.
func forwardedWrite(client *transcript.Client, partition int32) string {
	req := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{{
		Topic: "orders", Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: records(false)}},
	}}}
	result := client.Ask(req, 12).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
	return transcript.ErrName(result.ErrorCode) + *cmp.Or(result.ErrorMessage, new(""))
}

func TestOAuthForwardingNeedsTheSourcesGroups(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	const claim = "sasl.oauthbearer.groups.claim.name="
	issuer := startIssuer(t)
	allow := topicRight(metadata.ACLWrite, "orders").of("Group:team", metadata.ACLAllow)
	deny := topicRight(metadata.ACLWrite, "orders").of("Group:guests", metadata.ACLDeny)
	for name, tc := range map[string]struct {
		source, here string
		acl          metadata.ACL
		// cause is empty if forwarding needs no confirmation.
		cause string
	}{
		"the same claim":             {claim + "groups", "groups", deny, ""},
		"another claim and a DENY":   {claim + "roles", "groups", deny, "from the claim groups, and the source from roles"},
		"another claim and an ALLOW": {claim + "roles", "groups", allow, "from the claim groups, and the source from roles"},
		"a claim for one listener":   {"listener.name.plaintext." + claim + "roles", "groups", deny, "and the source from groups, roles"},
		"another claim for a read":   {claim + "roles", "groups", topicRight(metadata.ACLRead, "orders").of("Group:team", metadata.ACLAllow), ""},
		"an unknown claim":           {"super.users=User:alice", "groups", deny, "the source does not tell"},
		"no claim and a DENY":        {claim + "groups", "", deny, "ignores the groups"},
		"no claim and an ALLOW":      {claim + "groups", "", allow, ""},
	} {
		clustertest.RunCase(t, name, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			from := c.Standalone(append(slices.Clone(withGroups), tc.source, "create.topics=orders",
				"create.acls=Allow User:* All Topic:LITERAL:*;Allow User:* All Group:LITERAL:*;Allow User:* Describe Cluster:LITERAL:kafka-cluster")...)
			to := issuer.startBroker(t, c, append(slices.Clone(withGroups), claim+tc.here)...)
			if _, err := to.Follow().Add(t.Context(), follow.AddRequest{Name: "old", Servers: []string{from.Addr("")}, Forward: true}); err != nil {
				t.Fatal(err)
			}
			to.Await("the mirror topic", func(img *metadata.Image) bool { return img.Topic("orders") != nil })
			(&guarded{clustertest.NewTranscript(t, from), from}).store(tc.acl)
			client := clustertest.NewTranscript(t, to)
			presentToken(client, issuer.member("team"))
			expectWrite := func(want string) {
				t.Helper()
				<-time.After(time.Minute) // the link copies and compares the ACLs
				if got := forwardedWrite(client, 0); !strings.Contains(got, want) {
					t.Errorf("got %s, want %s", got, want)
				}
			}
			expectWrite(cmp.Or(tc.cause, "NONE"))

			_, err := to.Follow().SetForwarding(t.Context(), "old", follow.ForwardingRequest{Forward: true})
			if (err == nil) != (tc.cause == "") || err != nil && clustertest.Contains(err.Error(), tc.cause, "--accept-risks different-groups") != nil {
				t.Errorf("--forward without a confirmation: %v", err)
			}
			if _, err := to.Follow().SetForwarding(t.Context(), "old", follow.ForwardingRequest{Forward: true, AcceptedRisks: []string{"different-groups"}}); err != nil {
				t.Fatal(err)
			}
			expectWrite("NONE")
		})
	}
}

func TestOAuthForwardingGoesByTheClientsGroups(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	issuer := startIssuer(t)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		from := c.Standalone(append(slices.Clone(withGroups), "listeners=PLAINTEXT://"+clustertest.ClientIP+":0", "create.topics=orders:2:1",
			"create.acls=Allow User:* Write Topic:LITERAL:orders;Deny Group:devs Alter Cluster:LITERAL:kafka-cluster")...)
		start := func(id int32, claim string) {
			c.Start(id, append(slices.Concat(issuer.trustedBy("clients"), withGroups), "sasl.oauthbearer.groups.claim.name="+claim,
				fmt.Sprintf("listeners=PLAINTEXT://%[1]s:9092,CLIENTS://%[1]s:9094", clustertest.IP(id)), "inter.broker.listener.name=PLAINTEXT",
				"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CLIENTS:SASL_PLAINTEXT",
				"create.acls=Allow Group:ops All Topic:LITERAL:*;Allow Group:ops All Cluster:LITERAL:kafka-cluster")...)
		}
		start(1, "groups")
		start(2, "groups")
		survey, err := c.Node(1).Follow().Add(t.Context(), follow.AddRequest{Name: "old", Servers: []string{from.Addr("")}, Forward: true})
		if err != nil {
			t.Fatal(err)
		}
		if err := clustertest.Contains(fmt.Sprint(survey.Warnings), "on the cluster for Group:devs"); err != nil {
			t.Error(err)
		}
		expectWrite := func(id int32, group, want string) {
			t.Helper()
			<-time.After(time.Minute) // the link copies and compares the ACLs
			client := &transcript.Client{T: t, Conn: c.Dial(c.Node(id).Addr("CLIENTS"))}
			presentToken(client, issuer.member(group))
			led := slices.IndexFunc(c.Image().Topic("orders").Partitions, func(p *metadata.Partition) bool { return p.Leader == id })
			if got := forwardedWrite(client, int32(led)); !strings.Contains(got, want) {
				t.Errorf("%s at broker %d: got %s, want %s", group, id, got, want)
			}
		}
		expectWrite(2, "shop", "NONE")
		expectWrite(2, "ops", "Group:ops on the topic exists in only one")

		(&guarded{clustertest.NewTranscript(t, from), from}).store(topicRight(metadata.ACLWrite, "orders").of("Group:guests", metadata.ACLDeny))
		c.Stop(2)
		start(2, "")
		expectWrite(1, "shop", "NONE")
		expectWrite(1, "guests", "TOPIC_AUTHORIZATION_FAILED")
		expectWrite(2, "guests", "broker 2 ignores the groups")
		_, status := c.Node(1).Do("GET", "/follow", "", "Authorization", "Bearer "+issuer.token("alice"))
		if err := clustertest.Contains(status, "DENY ACLs for Group:devs, Group:guests have NO effect here"); err != nil {
			t.Error(err)
		}
	})
}
