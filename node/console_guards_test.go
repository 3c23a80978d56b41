package node

import (
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/web/registry/decode"
)

// startWithLogin has a listener that knows alice, and no authorizer.
func startWithLogin(t *testing.T, lines ...string) *Node {
	return startNode(t, Options{Store: memstore.New()}, append([]string{
		"log.dirs=" + t.TempDir(), "http.address=127.0.0.1:0", "listeners=CLIENTS://127.0.0.1:0", "inter.broker.listener.name=CLIENTS",
		"listener.security.protocol.map=CLIENTS:SASL_PLAINTEXT,MORE:SASL_PLAINTEXT,LOCAL:PLAINTEXT", "sasl.mechanism.inter.broker.protocol=PLAIN",
		"sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256", "listener.name.clients" + aliceLogin, "listener.name.more" + aliceLogin,
		"listener.name.clients" + scramModule, "listener.name.more" + scramModule,
	}, lines...)...)
}

const (
	scramModule = ".scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;"
	aliceLogin  = `.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="alice" password="pw" user_alice="pw";`
)

// sendAs sends a form or JSON, as a user if one is named.
func sendAs(t *testing.T, user, method, address, body string) int {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, address, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if user != "" {
		req.SetBasicAuth(user, "pw")
	}
	resp, err := httpTransport(t).RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	return resp.StatusCode
}

func TestChangesOfAccessNeedALogin(t *testing.T) {
	t.Parallel()
	for name, line := range map[string]string{
		"all listeners": "testing.enable=false", "a broker for tests": "testing.enable=true",
		"one of the listeners":  "listeners=CLIENTS://127.0.0.1:0,MORE://127.0.0.1:0,LOCAL://127.0.0.1:0",
		"the brokers' listener": "listeners=CLIENTS://127.0.0.1:0,LOCAL://127.0.0.1:0",
	} {
		runSimulated(t, name, func(t *testing.T) {
			n := startWithLogin(t, line)
			access := n.ConsoleURL() + "access/"
			const form = "user=bob&mechanism=SCRAM-SHA-256&password=pw&again=pw&key=producer_byte_rate&value=1"
			for _, path := range []string{"acl", "acl/delete", "quota", "user/delete", "user"} {
				if status := sendAs(t, "", http.MethodPost, access+path, form); status != http.StatusUnauthorized {
					t.Errorf("%s without a login: %d", path, status)
				}
			}
			if _, err := n.gate.Login(t.Context(), netip.IPv6Loopback(), "bob", "pw"); err == nil {
				t.Error("a user was made without a login")
			}
			if status := sendAs(t, "", http.MethodGet, access+"user", ""); status != http.StatusSeeOther {
				t.Errorf("the form does not lead to the login: %d", status)
			}
			if name == "the brokers' listener" {
				return // Its users are not those of the console.
			}
			if status := sendAs(t, "alice", http.MethodPost, access+"user", form); status != http.StatusSeeOther {
				t.Errorf("with a login: %d", status)
			}
		})
	}
}

func TestDeletingKeysNeedsALogin(t *testing.T) { simulated(t, testDeletingKeysNeedsALogin) }

func testDeletingKeysNeedsALogin(t *testing.T) {
	keks := startWithLogin(t, withRegistry, anonymousChanges+"=true").SchemaRegistryURL() + "/dek-registry/v1/keks"
	for _, c := range []struct {
		user, method, path, body string
		want                     int
	}{
		{"", "POST", "", `{"name":"k","kmsType":"local-kms","kmsKeyId":"id"}`, 200},
		{"", "POST", "/k/deks/s", `{"encryptedKeyMaterial":"m"}`, 200},
		{"", "PUT", "/k", `{"kmsProps":{"a":"b"}}`, 401},
		{"", "DELETE", "/k/deks/s", "", 401},
		{"", "GET", "/k/deks/s", "", 200},
		{"alice", "DELETE", "/k/deks/s", "", 204},
	} {
		if status := sendAs(t, c.user, c.method, keks+c.path, c.body); status != c.want {
			t.Errorf("%+v: %d", c, status)
		}
	}
}

func TestLiveTransactionDoesNotHang(t *testing.T) {
	t.Parallel()
	for name, hide := range map[string]func(consoleUser){
		"its id is denied": func(u consoleUser) {
			u.store(right{metadata.ACLDescribe, metadata.ACLTransactionalID, "pay"}.entry(metadata.ACLDeny))
		},
		"its coordinator moves": func(u consoleUser) {
			_, epoch := u.node.controller.Image().Topic(metadata.TransactionsTopic).LeaderOf(0)
			u.node.txns.Resigned(0, epoch+1)
		},
	} {
		runSimulated(t, name, func(t *testing.T) {
			u := startConsoleUser(t)
			u.grant(topicRight(metadata.ACLAll, "t"), right{metadata.ACLAll, metadata.ACLTransactionalID, "*"}, clusterRight(metadata.ACLAlter))
			u.openTransaction()
			hide(u)
			if page := u.sends("/ui/topics/t/abort", "p=0&offset=0", "Nothing was changed", "since offset"); strings.Contains(page, "pay") {
				t.Error("the page names the transaction")
			}
		})
	}
}

func TestEveryBrokerFindsATransaction(t *testing.T) { simulated(t, testEveryBrokerFindsATransaction) }

func testEveryBrokerFindsATransaction(t *testing.T) {
	c := newCluster(t, 3, "transaction.state.log.num.partitions=3")
	c.start("broker,controller", 1, 2, 3)
	c.createTopic(c.client(), "t", 1)
	producer, _, err := consoleUser{&guarded{scribe: &scribe{t: t}, node: c.nodes[1]}}.openTransaction().ProducerID(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range c.nodes {
		for topic, want := range map[string]bool{"t": true, "other": false} {
			awaitTrue(t, "the answer about "+topic, func() bool {
				found, err := consoleCluster{n}.InTransaction(t.Context(), producer, topic, 0)
				return err == nil && found == want
			})
		}
	}
}

// Another registry may own the topic, and would give the same ids to other schemas.
func TestConsoleLeavesSchemasAloneWhereTheRegistryIsOff(t *testing.T) {
	simulated(t, testConsoleLeavesSchemasAloneWhereTheRegistryIsOff)
}

func testConsoleLeavesSchemasAloneWhereTheRegistryIsOff(t *testing.T) {
	u := startConsoleUser(t, "schema.registry.address=")
	u.grant(topicRight(metadata.ACLAll, "_schemas"))
	for _, path := range []string{"/ui/new-schema", "/ui/schemas/level", "/ui/schema/level", "/ui/schema/delete"} {
		u.sends(path, `subject=s&confirm=s&level=NONE&schema="int"`, "schema.registry.address")
	}
	if u.node.controller.Image().Topic("_schemas") != nil {
		t.Error("the console has written to _schemas")
	}
}

func TestSchemasOfRecordsEndWithAReset(t *testing.T) { simulated(t, testSchemasOfRecordsEndWithAReset) }

func testSchemasOfRecordsEndWithAReset(t *testing.T) {
	n := startNode(t, Options{Store: memstore.New()}, "log.dirs="+t.TempDir(), "testing.enable=true", withRegistry)
	for _, text := range []string{`"int"`, `"string"`} {
		wantRegistry(t, n, "POST", "/subjects/s/versions", schemaBody{Schema: text}, http.StatusOK)
		awaitTrue(t, "the schema", func() bool { return n.registry.Schema(t.Context(), decode.ID{Number: 1}) != nil })
		if got := n.registry.Schema(t.Context(), decode.ID{Number: 1}).Canonical(); got != text {
			t.Errorf("records of %s are read as %s", text, got)
		}
		if err := n.Reset(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}
