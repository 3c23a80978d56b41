package node_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/internal/admincall"
	"github.com/gregor-broker/gregor/internal/tests/clustertest"
	"github.com/gregor-broker/gregor/internal/tests/transcript"
	"github.com/gregor-broker/gregor/metadata"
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
	g := &guarded{Client: newTranscript(t, n), node: n}
	presentToken(g.Client, i.member("other", "team"))
	return g
}

func (r right) of(principal string, permission metadata.ACLPermission) metadata.ACL {
	acl := r.entry(permission)
	acl.Principal = principal
	return acl
}

func allowing(principal string, steps []step) (acls []metadata.ACL) {
	for _, s := range steps {
		acls = append(acls, s.of(principal, metadata.ACLAllow))
	}
	return acls
}

func TestGroupACLsDecideEveryAPIAsUserACLs(t *testing.T) {
	issuer := startIssuer(t)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		g := issuer.startForMember(t, c)
		rows := slices.Concat(accessRows(g), shareAccessRows(g), streamsAccessRows())
		keyOf := func(row accessRow) kmsg.Key { return kmsg.Key(row.request(row.versions[0]).Key()) }
		shareFetch := rows[slices.IndexFunc(rows, func(row accessRow) bool { return keyOf(row) == kmsg.ShareFetch })]
		try := func(row accessRow, version int16, acls []metadata.ACL) []int16 {
			if keyOf(row) == kmsg.ShareAcknowledge { // needs a new share session each time
				g.clear()
				g.store(allowing("User:*", shareFetch.steps)...)
				g.denied(shareFetch, version)
			}
			g.clear()
			g.store(acls...)
			return g.denied(row, version)
		}
		// play allows one permission after the other. Then it denies each permission while all users have all of them.
		play := func(row accessRow, version int16, principal string) (denied [][]int16) {
			for i := range row.steps {
				denied = append(denied, try(row, version, allowing(principal, row.steps[:i+1])))
			}
			for _, s := range row.steps {
				denied = append(denied, try(row, version, append(allowing("User:*", row.steps), s.of(principal, metadata.ACLDeny))))
			}
			return denied
		}
		for _, row := range rows {
			for _, version := range row.versions {
				user, group := play(row, version, "User:ada"), play(row, version, "Group:team")
				allowsAndDenies := user[len(row.steps)-1] == nil && user[len(user)-1] != nil
				if !allowsAndDenies || !slices.EqualFunc(user, group, slices.Equal) {
					t.Errorf("%s v%d %s: the user gets %v, and the group %v", keyOf(row).Name(), version, row.what, user, group)
				}
			}
		}
	})
}

// routeDecisions sends a request to each released route, and returns the statuses with the numbers of allowed and denied checks.
func routeDecisions(t *testing.T, g *guarded, token string) (lines []string) {
	t.Helper()
	list, err := os.ReadFile("../release/promise/routes.txt")
	if err != nil {
		t.Fatal(err)
	}
	routes := regexp.MustCompile(`(?m)^(http|registry) (\w+) (.*)$`).FindAllStringSubmatch(string(list), -1)
	// Reads come first, and the reset, which removes the ACLs, comes last.
	phase := func(route []string) int {
		return map[string]int{"GET": -1, "DELETE": 1}[route[2]] + 2*strings.Count(route[3], "/test/reset")
	}
	slices.SortStableFunc(routes, func(a, b []string) int { return phase(a) - phase(b) })
	names := strings.NewReplacer("{topic}", "t", "{subject}", "t-value", "{partition}", "0", "{offset}", "0")
	for _, route := range routes {
		method, path := route[2], regexp.MustCompile(`{\w+}`).ReplaceAllString(names.Replace(route[3]), "1")
		if strings.HasPrefix(path, "/debug/") || path == "/ui/live/events" { // profiles have no authorization, and the stream has no end
			continue
		}
		var status int
		var body, overKafka string
		allowed, denied := g.node.Handler.Access.Counts()
		if route[1] == "registry" {
			status, body = g.node.Request(method, g.node.SchemaRegistryURL()+path, `{"schema":"\"int\""}`, "Authorization", "Bearer "+token)
		} else {
			response := serveWithToken(g.node, loopbackPeer, token, method+" "+path, "name=new&value=1")
			status, body = response.Code, response.Body.String()
			call, _ := json.Marshal(admincall.Request{Method: method, Path: path})
			envelope := g.Ask(&kmsg.EnvelopeRequest{RequestPrincipal: []byte(admincall.Name), RequestData: call}, 0)
			overKafka, _, _ = strings.Cut(string(envelope.(*kmsg.EnvelopeResponse).ResponseData), ",")
		}
		allowedAfter, deniedAfter := g.node.Handler.Access.Counts()
		lines = append(lines, fmt.Sprintln(route[0], status, overKafka, allowedAfter-allowed, deniedAfter-denied,
			strings.Contains(body, "t-value"), strings.Contains(body, "lacks DESCRIBE")))
	}
	return lines
}

func TestGroupACLsDecideEveryRouteAsUserACLs(t *testing.T) {
	issuer := startIssuer(t)
	everything := []right{topicRight(metadata.ACLAll, "*"), {metadata.ACLAll, metadata.ACLGroup, "*"}, anyCluster(metadata.ACLAll).right}
	oneTopic := []right{topicRight(metadata.ACLRead, "t"), topicRight(metadata.ACLRead, "_schemas/t-value")}
	for name, tc := range map[string]struct {
		permission        metadata.ACLPermission
		rights, everybody []right
	}{
		"allow everything": {metadata.ACLAllow, everything, nil},
		"allow one topic":  {metadata.ACLAllow, oneTopic, nil},
		"deny everything":  {metadata.ACLDeny, everything, everything},
		"deny one topic":   {metadata.ACLDeny, oneTopic, everything},
	} {
		clustertest.RunCase(t, name, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			play := func(principal string) []string {
				g := issuer.startForMember(t, c, "testing.enable=true", "http.metrics.login.required=true")
				defer g.node.Stop()
				registerWithToken(g.node, issuer.token("alice"), "t-value")
				for _, r := range tc.everybody {
					g.store(r.of("User:*", metadata.ACLAllow))
				}
				for _, r := range tc.rights {
					g.store(r.of(principal, tc.permission))
				}
				return routeDecisions(t, g, issuer.member("team"))
			}
			user, group := play("User:ada"), play("Group:team")
			for i := range user {
				if user[i] != group[i] {
					t.Errorf("\nuser:  %sgroup: %s", user[i], group[i])
				}
			}
			if slices.Equal(user, play("Group:ada")) {
				t.Error("the ACLs of another group have the same effect")
			}
		})
	}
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

// replaceInStore edits the value of a key of the metadata.
func replaceInStore(t *testing.T, n *clustertest.Node, key, old, next string) {
	t.Helper()
	kvs, _, err := n.Store.Get(t.Context(), key)
	if err != nil {
		t.Fatal(err)
	}
	put := metadata.Op{Kind: metadata.OpPut, Key: key, Value: bytes.Replace(kvs[0].Value, []byte(old), []byte(next), 1), Lease: kvs[0].Lease}
	if _, err := n.Store.Txn(t.Context(), metadata.Txn{Then: []metadata.Op{put}}); err != nil {
		t.Fatal(err)
	}
	synctest.Wait()
}

func TestGroupACLsAndShortenWaitForOlderNodes(t *testing.T) {
	issuer := startIssuer(t)
	for _, key := range []string{"brokers/live/1", "controller"} {
		clustertest.RunCase(t, key, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			g := issuer.startForMember(t, c, "create.acls=Allow Group:team Read Topic:LITERAL:t")
			mayFetch := fetchSession(g)
			rule := metadata.ConfigAlteration{
				Resource: metadata.ConfigResource{Type: metadata.ConfigBroker}, Ops: []metadata.ConfigOp{{Key: "topic.rule.r", Value: new("topics:t deny:shorten")}},
			}
			expect := func(upgraded bool) {
				t.Helper()
				result := g.node.Controller.AlterConfigs(t.Context(), []metadata.ConfigAlteration{rule}, true)[0]
				if allowed := mayFetch(); allowed != upgraded || (result.Err == nil) != upgraded {
					t.Errorf("the fetch is allowed: %t; the rule: %+v", allowed, result)
				}
			}
			expect(true)
			replaceInStore(t, g.node, key, "release08", "unknown")
			expect(false)
			awaitFinding(g.node, "no effect until all nodes", "Upgrade node 1")
			replaceInStore(t, g.node, key, "unknown", "release08")
			expect(true)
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
