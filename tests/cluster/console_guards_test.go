package cluster

import (
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/schema/decode"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// sendAs sends a form or JSON, as a user if one is named.
func sendAs(t *testing.T, c *clustertest.Cluster, user, method, address, body string) int {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, address, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if user != "" {
		req.SetBasicAuth(user, "pw")
	}
	resp, err := c.HTTP().Transport.RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	return resp.StatusCode
}

func TestChangesOfAccessNeedALogin(t *testing.T) {
	t.Parallel()
	for name, line := range quickCases(map[string]string{
		"all listeners": "testing.enable=false", "a broker for tests": "testing.enable=true",
		"one of the listeners":  "listeners=CLIENTS://127.0.0.1:0,MORE://127.0.0.1:0,LOCAL://127.0.0.1:0",
		"the brokers' listener": "listeners=CLIENTS://127.0.0.1:0,LOCAL://127.0.0.1:0",
	}, "all listeners", "one of the listeners") {
		clustertest.RunCase(t, name, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			n := clustertest.StartWithLogin(t, c, line)
			access := n.ConsoleURL() + "access/"
			const form = "user=bob&mechanism=SCRAM-SHA-256&password=pw&again=pw&key=producer_byte_rate&value=1"
			for _, path := range []string{"acl", "acl/delete", "quota", "user/delete", "user"} {
				if status := sendAs(t, c, "", http.MethodPost, access+path, form); status != http.StatusUnauthorized {
					t.Errorf("%s without a login: %d", path, status)
				}
			}
			if _, err := n.Gate.Login(t.Context(), netip.IPv6Loopback(), "bob", "pw"); err == nil {
				t.Error("a user was made without a login")
			}
			if status := sendAs(t, c, "", http.MethodGet, access+"user", ""); status != http.StatusSeeOther {
				t.Errorf("the form does not lead to the login: %d", status)
			}
			if name == "the brokers' listener" {
				return // Its users are not those of the console.
			}
			if status := sendAs(t, c, "alice", http.MethodPost, access+"user", form); status != http.StatusSeeOther {
				t.Errorf("with a login: %d", status)
			}
		})
	}
}

func TestDeletingKeysNeedsALogin(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		keks := clustertest.StartWithLogin(t, cluster, withRegistry, "schema.registry.allow.anonymous.changes=true").SchemaRegistryURL() + "/dek-registry/v1/keks"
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
			if status := sendAs(t, cluster, c.user, c.method, keks+c.path, c.body); status != c.want {
				t.Errorf("%+v: %d", c, status)
			}
		}
	})
}

func TestLiveTransactionDoesNotHang(t *testing.T) {
	t.Parallel()
	for name, hide := range map[string]func(consoleUser){
		"its id is denied": func(u consoleUser) {
			u.store(right{metadata.ACLDescribe, metadata.ACLTransactionalID, "pay"}.entry(metadata.ACLDeny))
		},
		"its coordinator moves": func(u consoleUser) {
			_, epoch := u.node.Image().Topic(metadata.TransactionsTopic).LeaderOf(0)
			u.node.Txns.Resigned(0, epoch+1)
		},
	} {
		clustertest.RunCase(t, name, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			u := startConsoleUser(t, c)
			u.grant(topicRight(metadata.ACLAll, "t"), right{metadata.ACLAll, metadata.ACLTransactionalID, "*"}, clusterRight(metadata.ACLAlter))
			u.openTransaction()
			hide(u)
			if page := u.sends("/ui/topics/t/abort", "p=0&offset=0", "Nothing was changed", "since offset"); strings.Contains(page, "pay") {
				t.Error("the page names the transaction")
			}
		})
	}
}

// Another registry may own the topic, and would give the same ids to other schemas.
func TestConsoleLeavesSchemasAloneWhereTheRegistryIsOff(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		u := startConsoleUser(t, c, "schema.registry.address=")
		u.grant(topicRight(metadata.ACLAll, "_schemas"))
		for _, path := range []string{"/ui/new-schema", "/ui/schemas/level", "/ui/schema/level", "/ui/schema/delete"} {
			u.sends(path, `subject=s&confirm=s&level=NONE&schema="int"`, "schema.registry.address")
		}
		if u.node.Image().Topic("_schemas") != nil {
			t.Error("the console has written to _schemas")
		}
	})
}

func TestSchemasOfRecordsEndWithAReset(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Standalone("testing.enable=true", withRegistry)
		for _, text := range []string{`"int"`, `"string"`} {
			wantRegistry(t, n, "POST", "/subjects/s/versions", schemaBody{Schema: text}, http.StatusOK)
			clustertest.Soon(t, "the schema", func() bool { return n.Registry.Schema(t.Context(), decode.ID{Number: 1}) != nil })
			if got := n.Registry.Schema(t.Context(), decode.ID{Number: 1}).Canonical(); got != text {
				t.Errorf("records of %s are read as %s", text, got)
			}
			if err := n.Reset(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	})
}
