package brokertest_test

import (
	"context"
	"crypto/tls"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/gregor-broker/gregor/brokertest"
)

// schemas asks a broker's schema registry as a user, or as nobody.
type schemas struct {
	t              *testing.T
	broker         *brokertest.Broker
	config         *tls.Config
	user, password string
}

func (s schemas) want(method, path, body string, status int, part string) {
	s.t.Helper()
	r, err := http.NewRequestWithContext(s.t.Context(), method, s.broker.SchemaRegistryURL()+path, strings.NewReader(body))
	if err != nil {
		s.t.Fatal(err)
	}
	if s.user != "" {
		r.SetBasicAuth(s.user, s.password)
	}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: s.config}}
	defer client.CloseIdleConnections()
	resp, err := client.Do(r)
	if err != nil {
		s.t.Fatal(err)
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != status || !strings.Contains(string(answer), part) {
		s.t.Errorf("%s %s as %q: status %d, %s, %v; want %d with %q", method, path, s.user, resp.StatusCode, answer, err, status, part)
	}
}

func TestSchemaRegistry(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t)
	s := schemas{t: t, broker: b}
	s.want("POST", "/subjects/orders-value/versions", `{"schema":"\"string\""}`, 200, `"id":1`)
	url := b.SchemaRegistryURL()
	b.Restart()
	if b.SchemaRegistryURL() != url {
		t.Errorf("at %s after a restart, before at %s", b.SchemaRegistryURL(), url)
	}
	s.want("GET", "/schemas/ids/1", "", 200, `"schema":"\"string\""`)
}

// The topic _schemas decides who may use the registry, through any broker.
func TestSecuredSchemaRegistry(t *testing.T) {
	t.Parallel()
	brokers := brokertest.StartCluster(t, 2, brokertest.WithTLS(), brokertest.WithUser("alice", "secret"), brokertest.WithUser("admin", "other"), brokertest.WithACLs("admin"))
	admin, err := kgo.NewClient(kgo.SeedBrokers(brokers[0].Addr()), kgo.DialTLSConfig(brokers[0].TLS("")), kgo.SASL(plain.Auth{User: "admin", Pass: "other"}.AsMechanism()))
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()
	const subject, schema = "/subjects/orders-value/versions", `{"schema":"\"string\""}`
	as := func(i int, user, password string) schemas {
		return schemas{t, brokers[i], brokers[i].TLS(""), user, password}
	}
	as(0, "", "").want("GET", "/subjects", "", 401, `"error_code":401`)
	as(0, "alice", "other").want("GET", "/subjects", "", 401, `"error_code":401`)
	as(0, "alice", "secret").want("GET", "/subjects", "", 403, `"error_code":40301`)
	as(0, "admin", "other").want("POST", subject, schema, 200, `"id":1`)
	allow := func(o kadm.ACLOperation) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		entry := kadm.NewACLs().Allow("User:alice").AllowHosts().Topics("_schemas").ResourcePatternType(kadm.ACLPatternLiteral).Operations(o)
		if made, err := kadm.NewClient(admin).CreateACLs(ctx, entry); err != nil || made[0].Err != nil {
			t.Fatal(made, err)
		}
	}
	allow(kadm.OpRead)
	as(0, "alice", "secret").want("GET", "/subjects", "", 200, `["orders-value"]`)
	as(0, "alice", "secret").want("GET", "/config", "", 200, "BACKWARD")
	as(0, "alice", "secret").want("POST", subject, schema, 403, `"error_code":40301`)
	allow(kadm.OpWrite)
	as(0, "alice", "secret").want("POST", subject, schema, 200, `"id":1`)
	as(0, "alice", "secret").want("PUT", "/config", `{"compatibility":"NONE"}`, 403, `"error_code":40301`)
	allow(kadm.OpAlterConfigs)
	as(0, "alice", "secret").want("PUT", "/config", `{"compatibility":"NONE"}`, 200, "NONE")
	as(1, "admin", "other").want("DELETE", "/subjects/orders-value", "", 200, `[1]`)
}

func TestLargeAvroSchemas(t *testing.T) {
	t.Parallel()
	body := func(indent, doc int) string {
		return `{"schema": "{` + strings.Repeat(" ", indent) + `\"type\":\"string\",\"doc\":\"` + strings.Repeat("x", doc) + `\"}"}`
	}
	usual := schemas{t: t, broker: brokertest.Start(t)}
	usual.want("POST", "/subjects/indented/versions", body(1<<20, 700<<10), 200, `"id":1`)
	usual.want("POST", "/subjects/indented", body(1<<20, 700<<10), 200, `"version":1`)
	usual.want("POST", "/subjects/long/versions", body(0, 1200<<10), 422, "without whitespace")

	roomy := schemas{t: t, broker: brokertest.Start(t, brokertest.With("message.max.bytes", "2000000"))}
	roomy.want("POST", "/subjects/long/versions", body(0, 1200<<10), 200, `"id":1`)
}
