package cluster

import (
	"errors"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/schema/decode"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// A record in the registry's topic can delete an encryption key or switch compatibility checks off.
func TestProducingToTheRegistrysTopicNeedsAlterConfigs(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		u := startConsoleUser(t, c)
		u.grant(topicRight(metadata.ACLRead, "*"), topicRight(metadata.ACLWrite, "*"))
		wantRegistry(t, u.node, "POST", "/subjects/s/versions", schemaBody{Schema: `"int"`}, http.StatusOK)
		produce := func() error {
			cl := u.node.Client()
			defer cl.Close()
			return cl.ProduceSync(t.Context(), &kgo.Record{
				Topic: "_schemas", Key: []byte(`{"keytype":"CONFIG","subject":null,"magic":0}`), Value: []byte(`{"compatibilityLevel":"NONE"}`),
			}).FirstErr()
		}
		if err := produce(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
			t.Errorf("with Write alone: %v", err)
		}
		u.needs(topicRight(metadata.ACLAlterConfigs, "_schemas"), "/ui/topics/_schemas/write", "key=k&value=v", "The record was written")
		if err := produce(); err != nil {
			t.Errorf("with AlterConfigs: %v", err)
		}
	})
}

func TestConsoleDecodesOnlyByReadableSubjects(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		u := startConsoleUser(t, c)
		u.grant(topicRight(metadata.ACLWrite, "_schemas"))
		for _, subject := range []string{"t-value", "payroll-value"} { // ids 1 and 2
			schema := `{"type":"record","name":"R","fields":[{"name":"field_of_` + strings.TrimSuffix(subject, "-value") + `","type":"int"}]}`
			wantRegistry(t, u.node, "POST", "/subjects/"+subject+"/versions", schemaBody{Schema: schema}, http.StatusOK)
		}
		u.clear()
		u.grant(topicRight(metadata.ACLAll, "t"))
		cl := u.node.Client(kgo.DefaultProduceTopic("t"))
		defer cl.Close()
		if err := cl.ProduceSync(t.Context(), kgo.StringRecord("\x00\x00\x00\x00\x01\x02"), kgo.StringRecord("\x00\x00\x00\x00\x02\x02")).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if page := u.sees("/ui/topics/t", "field_of_t"); strings.Contains(page, "field_of_payroll") {
			t.Error("the page shows the fields of another team's schema")
		}
		for _, name := range []string{"_schemas/payroll-value", "_schemas"} {
			u.clear()
			u.grant(topicRight(metadata.ACLAll, "t"), topicRight(metadata.ACLRead, name))
			u.sees("/ui/topics/t", "field_of_t", "field_of_payroll")
		}
	})
}

// Each request goes to both brokers, so that one of them forwards it to the registry's leader.
func TestACLsOfSubjects(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 2, Voters: 1, Settings: []string{"authorizer.class.name=" + access.StandardAuthorizer, "super.users=User:ANONYMOUS", "create.acls=" + strings.Join([]string{
		"Allow User:shop All Topic:PREFIXED:_schemas/shop-", "Allow User:shop Read Topic:LITERAL:_schemas/common",
		"Allow User:auditor Read Topic:LITERAL:_schemas", "Deny User:auditor Read Topic:LITERAL:_schemas/pay-secret",
		"Allow User:banned All Topic:PREFIXED:_schemas/", "Deny User:banned All Topic:LITERAL:_schemas",
		"Allow User:old Write Topic:LITERAL:_schemas", "Allow User:ctx All Topic:PREFIXED:_schemas/:.team:",
		"Allow User:most All Topic:PREFIXED:_schemas/", "Deny User:most All Topic:LITERAL:_schemas/pay-secret",
	}, ";")}}, func(t *testing.T, c *clustertest.Cluster) {
		ask := func(n *clustertest.Node, user, request string) (int, string) {
			method, rest, _ := strings.Cut(request, " ")
			path, body, _ := strings.Cut(rest, " ")
			status, answer := n.Registry.Ask(t.Context(), auth.Requester{Principal: auth.User(user), Address: netip.IPv6Loopback()}, method, path, []byte(body))
			return status, string(answer)
		}
		const (
			admin, kek = "ANONYMOUS", "/dek-registry/v1/keks"
			integer    = ` {"schema":"\"int\""}`
			dek        = `"encryptedKeyMaterial":"AAAA"}`
		)
		record := func(name string) string {
			return ` {"schema":"{\"type\":\"record\",\"name\":\"` + name + `\",\"fields\":[]}"}`
		}
		referring := func(subject, name string) string {
			return ` {"schema":"[\"` + name + `\"]","references":[{"name":"` + name + `","subject":"` + subject + `","version":1}]}`
		}
		for _, request := range []string{
			"POST /subjects/pay-value/versions" + integer, "POST /subjects/pay-secret/versions" + record("Secret"), "POST /subjects/common/versions" + record("Common"),
			"POST /subjects/pay-user/versions" + referring("common", "Common"), "POST /subjects/:.pay:shop-value/versions" + record("Hidden"),
			"POST /subjects/:.pay:shop-hidden/versions" + record("Hidden"), "POST /subjects/wrapper/versions" + referring("pay-secret", "Secret"),
			"POST " + kek + ` {"name":"k","kmsType":"local-kms","kmsKeyId":"x"}`, "POST " + kek + "/k/deks/pay-value {" + dek,
		} {
			if status, answer := ask(c.Node(1), admin, request); status != http.StatusOK {
				t.Fatal(request, status, answer)
			}
		}
		_, answer := ask(c.Node(1), admin, "GET /schemas/ids/2")
		_, secretGUID, _ := strings.Cut(answer, `"guid":"`)
		secretGUID, _, _ = strings.Cut(secretGUID, `"`)
		for _, step := range []struct {
			user, request string
			status        int
			has           string
		}{
			{"shop", "POST /subjects/shop-value/versions" + integer, 200, `"id":1`},
			{"shop", "GET /schemas/ids/1", 200, `"subject":"shop-value"`},
			{"shop", "GET /schemas/ids/1/versions", 200, `[{"subject":"shop-value","version":1}]`},
			{"shop", "GET /schemas/ids/2", 403, ""},
			{"shop", "GET /schemas/ids/2/schema?subject=shop-value", 403, ""},
			{"shop", "GET /schemas/guids/" + secretGUID, 403, ""},
			{"shop", "GET /schemas/guids/" + secretGUID + "/ids", 200, "[]"},
			{"shop", "GET /subjects", 200, `["common","shop-value"]`},
			{"shop", "GET /subjects?offset=1&limit=1", 200, `["shop-value"]`},
			{"shop", "GET /schemas", 200, "shop-value"},
			{"shop", "GET /contexts", 200, `["."]`},
			{"shop", "GET /subjects/common/versions/1/referencedby", 200, "[]"},
			{"shop", "POST /subjects/shop-value" + record("Hidden"), 404, ""},
			{"shop", "GET /subjects/shop-hidden/versions/1", 404, ""},
			{"shop", "GET /subjects/shop-hidden/versions/latest/schema", 404, ""},
			{"shop", "GET /subjects/shop-hidden/versions/1/referencedby", 404, ""},
			{"shop", "POST /subjects/shop-hidden/versions/1/tags {}", 404, ""},
			{"auditor", "GET /subjects/shop-hidden/versions/1", 200, "Hidden"},
			{"shop", "GET /contexts/pay/config?defaultToGlobal=true", 403, ""},
			{"shop", "GET /contexts/pay/mode?defaultToGlobal=true", 403, ""},
			{"ctx", "GET /contexts/team/config?defaultToGlobal=true", 200, "BACKWARD"},
			{"ctx", "GET /config/:.team:?defaultToGlobal=true", 200, "BACKWARD"},
			{"auditor", "GET /contexts/pay/config?defaultToGlobal=true", 200, "BACKWARD"},
			{"most", "POST /subjects/:.::.:pay-secret/versions" + integer, 403, ""},
			{"most", "GET /subjects/:.::.::.:pay-secret/versions/1", 403, ""},
			{"most", `PUT /config/:.::.:pay-secret {"compatibility":"NONE"}`, 403, ""},
			{"most", `PUT /config/:.::.::.__GLOBAL: {"compatibility":"NONE"}`, 403, ""},
			{"most", "GET /subjects/wrapper/versions/1", 200, ""},
			{"most", "GET /subjects/wrapper/versions/1?format=resolved", 403, ""},
			{"most", "POST /subjects/outer/versions" + referring("wrapper", "Secret"), 403, ""},
			{"most", "GET /subjects/pay-user/versions/1?format=resolved", 200, "fields"},
			{"shop", "DELETE /subjects/pay-value", 403, ""},
			{"shop", "DELETE /subjects/pay-value/versions/latest", 403, ""},
			{"shop", "DELETE /contexts/pay/subjects/shop-value", 403, ""},
			{"shop", "DELETE /subjects/common", 403, ""},
			{"shop", "POST /subjects/shop-a/versions" + referring("pay-secret", "Secret"), 403, ""},
			{"shop", "POST /compatibility/subjects/shop-value/versions" + referring("pay-secret", "Secret"), 403, ""},
			{"shop", "POST /subjects/shop-a/versions" + referring("common", "Common"), 200, ""},
			{"shop", `PUT /config/shop-alias {"alias":"pay-value"}`, 200, ""},
			{"shop", "DELETE /subjects/shop-alias", 403, ""},
			{"shop", "GET /subjects/shop-alias/versions/1", 403, ""},
			{"shop", "POST /subjects/shop-alias/versions" + integer, 403, ""},
			{"shop", `PUT /config {"compatibility":"NONE"}`, 403, ""},
			{"shop", `PUT /mode/shop-value {"mode":"IMPORT"}`, 403, ""},
			{"shop", "GET /config", 200, "BACKWARD"},
			{"shop", "GET " + kek + "/k", 200, ""},
			{"shop", "GET " + kek + "/k/deks", 200, "[]"},
			{"shop", "GET " + kek + "/k/deks/pay-value", 403, ""},
			{"shop", "POST " + kek + `/k/deks {"subject":"pay-other",` + dek, 403, ""},
			{"shop", "DELETE " + kek + "/k/deks/shop-value", 403, ""},
			{"ctx", "POST /contexts/team/subjects/s/versions" + integer, 200, ""},
			{"ctx", `PUT /config/:.team: {"compatibility":"NONE"}`, 403, ""},
			{"auditor", "GET /subjects/pay-value/versions/1", 200, ""},
			{"auditor", "GET /subjects/pay-secret/versions/1", 403, ""},
			{"auditor", "GET /schemas/ids/2", 403, ""},
			{"banned", "GET /subjects", 403, ""},
			{"banned", "GET /subjects/common/versions", 403, ""},
			{"stranger", "GET /subjects", 403, ""},
			{"old", "POST /subjects/pay-b/versions" + referring("pay-secret", "Secret"), 200, ""},
			{"old", "POST /subjects/pay-b/versions?force=true" + integer, 403, ""},
			{"old", "GET /subjects", 403, ""},
		} {
			for id, n := range c.Nodes() {
				status, answer := ask(n, step.user, step.request)
				if status != step.status || !strings.Contains(answer, step.has) || step.user == "shop" && status == http.StatusOK && step.request[0] == 'G' && strings.Contains(answer, "pay") {
					t.Errorf("%s at broker %d: %s: %d %s", step.user, id, step.request, status, answer)
				}
			}
		}
		for _, request := range []string{"POST " + kek + "/k/deks/shop-value {" + dek, "DELETE /subjects/shop-value"} {
			if status, answer := ask(c.Node(2), "shop", request); status != http.StatusOK {
				t.Error(request, status, answer)
			}
		}
		for user, want := range map[string]bool{"shop": false, "auditor": false, admin: true} {
			if c.Node(2).Registry.MayDecode(t.Context(), auth.Requester{Principal: auth.User(user)}, decode.ID{GUID: secretGUID, Subject: "t-value"}) != want {
				t.Errorf("%s may decode by the guid: %v", user, !want)
			}
		}
		if !c.Node(2).Registry.MayDecode(t.Context(), auth.Requester{Principal: auth.User("shop")}, decode.ID{GUID: secretGUID, Subject: "pay-secret"}) {
			t.Error("the topic's own subject is not decoded by its guid")
		}
		c.Stop(2)
	})
}
