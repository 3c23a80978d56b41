package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/schema/decode"
	"github.com/gregor-broker/gregor/schema/rest"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

const withRegistry = "schema.registry.address=127.0.0.1:0"

// askRegistry sends a request with a body that JSON can say, if any.
func askRegistry(t *testing.T, n *clustertest.Node, method, path string, body any) (status int, answer string, err error) {
	var in io.Reader
	if body != nil {
		text, err := json.Marshal(body)
		if err != nil {
			return 0, "", err
		}
		in = strings.NewReader(string(text))
	}
	r, err := http.NewRequestWithContext(t.Context(), method, n.SchemaRegistryURL()+path, in)
	if err != nil {
		return 0, "", err
	}
	resp, err := n.HTTP().Do(r)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(b), err
}

func wantRegistry(t *testing.T, n *clustertest.Node, method, path string, body any, status int, parts ...string) string {
	t.Helper()
	got, answer, err := askRegistry(t, n, method, path, body)
	ok := err == nil && got == status
	for _, part := range parts {
		ok = ok && strings.Contains(answer, part)
	}
	if !ok {
		t.Errorf("%s %s: status %d, %s, %v; want %d with %q", method, path, got, answer, err, status, parts)
	}
	return answer
}

type schemaBody struct {
	Schema     string           `json:"schema"`
	Type       *string          `json:"schemaType"`
	References []map[string]any `json:"references,omitempty"`
	Metadata   any              `json:"metadata"`
	Unknown    any              `json:"newFieldOfTomorrow"`
}

// TestRegistry walks through the paths that clients and consoles use.
func TestRegistry(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Standalone(withRegistry)
		want := func(method, path string, body any, status int, parts ...string) string {
			t.Helper()
			return wantRegistry(t, n, method, path, body, status, parts...)
		}
		want("GET", "/subjects", nil, 200, `[]`)
		want("GET", "/", nil, 200, `{}`)
		want("GET", "/schemas/types", nil, 200, `"AVRO"`)
		want("GET", "/config", nil, 200, `{"compatibilityLevel":"BACKWARD"}`)
		want("GET", "/mode", nil, 200, `{"mode":"READWRITE"}`)
		want("GET", "/config/t-value", nil, 404, `"error_code":40408`)
		want("GET", "/subjects/t-value/versions", nil, 404, `"error_code":40401`)
		want("GET", "/schemas/ids/1", nil, 404, `"error_code":40403`)
		want("GET", "/associations/resources/-/t?resourceType=topic", nil, 404, `"error_code":404`)
		if n.Image().Topic(rest.Topic) != nil {
			t.Error("reading has made the topic")
		}
		want("POST", "/subjects/t-value/versions", schemaBody{Schema: `"int"`}, 200, `"id":1`, `"version":1`, `"guid":"`)
		want("POST", "/subjects/t-value/versions?normalize=False", schemaBody{Schema: `{"type":"int"}`}, 200, `"id":1`, `"version":1`)
		want("POST", "/subjects/t-value", schemaBody{Schema: `"int"`}, 200, `"subject":"t-value"`, `"id":1`, `"version":1`)
		want("POST", "/subjects/t-value", schemaBody{Schema: `"long"`}, 404, `"error_code":40403`)
		want("POST", "/subjects/t-value/versions", schemaBody{Schema: `"string"`}, 409, `"error_code":40901`)
		want("POST", "/subjects/t-value/versions", schemaBody{Schema: `{`}, 422, `"error_code":42201`)
		want("POST", "/compatibility/subjects/t-value/versions/latest?verbose=true", schemaBody{Schema: `"string"`}, 200, `"is_compatible":false`, `"messages":["`)
		want("POST", "/compatibility/subjects/t-value/versions", schemaBody{Schema: `"long"`}, 200, `{"is_compatible":true}`)
		want("PUT", "/config/t-value", map[string]string{"compatibility": "none"}, 200, `{"compatibility":"NONE"}`)
		want("PUT", "/config/t-value", map[string]string{"compatibility": "some"}, 422, `"error_code":42203`)
		want("POST", "/subjects/t-value/versions", schemaBody{Schema: `"string"`}, 200, `"id":2`)
		want("GET", "/subjects/t-value/versions/latest", nil, 200, `"version":2`, `"schema":"\"string\""`)
		want("GET", "/subjects/t-value/versions/0", nil, 422, `"error_code":42202`)
		want("GET", "/subjects/t-value/versions/7", nil, 404, `"error_code":40402`)
		if got := want("GET", "/subjects/t-value/versions/1/schema", nil, 200); got != `"int"` {
			t.Errorf("the text alone is %s", got)
		}
		want("GET", "/schemas/ids/2?subject=t-value&fetchMaxId=true", nil, 200, `"schema":"\"string\""`, `"maxId":2`)
		want("GET", "/schemas/ids/1/versions", nil, 200, `[{"subject":"t-value","version":1}]`)
		want("GET", "/schemas/ids/1/subjects", nil, 200, `["t-value"]`)
		want("GET", "/schemas?latestOnly=true", nil, 200, `"version":2`)
		want("PUT", "/mode/t-value", map[string]string{"mode": "READONLY"}, 200, `{"mode":"READONLY"}`)
		want("DELETE", "/subjects/t-value", nil, 422, `"error_code":42205`)
		want("DELETE", "/mode/t-value", nil, 200, `{"mode":"READONLY"}`)
		want("DELETE", "/subjects/t-value/versions/1", nil, 200, `1`)
		want("DELETE", "/subjects/t-value/versions/1", nil, 404, `"error_code":40406`)
		want("GET", "/subjects/t-value/versions?deleted=true", nil, 200, `[1,2]`)
		want("DELETE", "/subjects/t-value", nil, 200, `[2]`)
		want("DELETE", "/subjects/t-value?permanent=true", nil, 200, `[1,2]`)
		want("GET", "/subjects?deleted=true", nil, 200, `[]`)

		// A subject is any text.
		odd := `a/b <script>&"é`
		path := "/subjects/" + url.PathEscape(odd) + "/versions"
		want("POST", path, schemaBody{Schema: `"int"`}, 200, `"id":3`)
		if got := want("GET", "/subjects", nil, 200); got != `["a/b <script>&\"é"]` {
			t.Errorf("subjects are %s", got)
		}
		want("POST", "/subjects/a%0Ab/versions", schemaBody{Schema: `"int"`}, 422, `"error_code":42208`)
		want("GET", "/subjects/%ff/versions", nil, 400)

		want("POST", "/contexts/c/subjects/x/versions", schemaBody{Schema: `"bytes"`}, 200, `"id":1`)
		want("GET", "/contexts", nil, 200, `[".",".c"]`)
		want("GET", "/contexts/.c/subjects", nil, 200, `[":.c:x"]`)
		want("GET", "/subjects/:.c:x/versions/1", nil, 200, `"schema":"\"bytes\""`)
		want("GET", "/subjects/x/versions/1", nil, 200, `":.c:x"`)
		want("DELETE", "/contexts/.c", nil, 422, `"error_code":42211`)
		want("PATCH", "/subjects", nil, 405, `"error_code":405`)

		want("POST", "/subjects/large/versions", schemaBody{Schema: `"` + strings.Repeat("x", 5<<20)}, 413)
		large := `{"type":"record","name":"R","fields":[],"doc":"` + strings.Repeat("x", 2<<20) + `"}`
		want("POST", "/subjects/large/versions", schemaBody{Schema: large}, 422, `"error_code":42209`)
		want("GET", "/subjects/large/versions", nil, 404)
	})
}

func TestRegistryRefusesOtherSites(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Standalone(withRegistry)
		status, _ := n.Request("POST", n.SchemaRegistryURL()+"/subjects/a/versions", `{"schema":"\"int\""}`, "Origin", "https://other.example", "Content-Type", "text/plain")
		if status != http.StatusForbidden {
			t.Errorf("status %d", status)
		}
	})
}

// A restart finds all schemas again, and an address in use by default is no reason not to start.
func TestRegistryStays(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		store, lines := memstore.New(), []string{"log.dirs=" + t.TempDir(), withRegistry}
		first := c.StandaloneWith(node.Options{Store: store}, lines...)
		wantRegistry(t, first, "POST", "/subjects/a/versions", schemaBody{Schema: `"int"`}, 200)
		first.Stop()
		second := c.StandaloneWith(node.Options{Store: store}, lines...)
		wantRegistry(t, second, "GET", "/subjects/a/versions/1", nil, 200, `"id":1`)
		wantRegistry(t, second, "POST", "/subjects/b/versions", schemaBody{Schema: `"long"`}, 200, `"id":2`)
	})
}

// What shows records finds their schemas, with all that these refer to.
func TestFindSchema(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Standalone(withRegistry)
		if s := n.Registry.Schema(t.Context(), decode.ID{Number: 7}); s != nil {
			t.Errorf("found %v", s)
		}
		wantRegistry(t, n, "POST", "/subjects/id/versions", schemaBody{Schema: `{"type":"fixed","name":"ID","size":2}`}, 200)
		refs := []map[string]any{{"name": "ID", "subject": "id", "version": 1}}
		answer := wantRegistry(t, n, "POST", "/subjects/a/versions", schemaBody{Schema: `{"type":"array","items":"ID"}`, References: refs}, 200, `"id":2`)
		var made struct{ GUID string }
		if err := json.Unmarshal([]byte(answer), &made); err != nil {
			t.Fatal(err)
		}
		if s := n.Registry.Schema(t.Context(), decode.ID{GUID: made.GUID}); s == nil || s.Canonical() != `{"type":"array","items":"ID"}` {
			t.Errorf("by guid %v", s)
		}
		if s := n.Registry.Schema(t.Context(), decode.ID{Number: 1}); s == nil || s.Canonical() != `{"type":"fixed","name":"ID","size":2}` {
			t.Errorf("by id %v", s)
		}
	})
}

// TestRegistryInACluster registers schemas through two brokers while the leader, a third, is
// killed: what was acknowledged is there at once, under its id alone, wherever somebody asks.
func TestRegistryInACluster(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Voters: 3, Settings: []string{withRegistry}}, func(t *testing.T, c *clustertest.Cluster) {
		c.Start(3) // first, so that the controller is killed too
		c.StartTogether([]int32{1, 2})
		c.Node(1).Await("three brokers", clustertest.Serving(3))
		wantRegistry(t, c.Node(1), "GET", "/subjects", nil, 200, `[]`)
		c.CreateTopicOn(rest.Topic, [][]int32{{3, 1, 2}})
		w := registryWriters{t: t, known: map[string]toldSchema{}}
		ctx, stop := context.WithCancel(t.Context())
		w.start(ctx, c.Node(1), c.Node(2))
		w.start(ctx, c.Node(2), c.Node(1))
		schemas := testutil.Size(5, 20)
		w.await(schemas)
		if leader, _ := c.Node(1).Image().Topic(rest.Topic).LeaderOf(0); leader != 3 {
			t.Errorf("broker %d leads", leader)
		}
		c.Kill(3)
		w.await(w.count() + schemas)
		stop()
		w.writers.Wait()
		w.check(c.Node(1))
		w.check(c.Node(2))
		if leader, _ := c.Node(1).Image().Topic(rest.Topic).LeaderOf(0); leader == 3 {
			t.Error("the dead broker still leads")
		}
		t.Logf("%d schemas", w.count())
	})
}

// toldSchema is what a client was told of a schema.
type toldSchema struct {
	ID      int32 `json:"id"`
	Version int32 `json:"version"`
}

// registryWriters register schemas and remember what they were told.
type registryWriters struct {
	t       *testing.T
	writers sync.WaitGroup

	mu    sync.Mutex
	known map[string]toldSchema
}

// start registers one schema after the other through a node, each of which another node has
// to know from then on.
func (w *registryWriters) start(ctx context.Context, n, other *clustertest.Node) {
	w.writers.Go(func() {
		for i := 0; ctx.Err() == nil && !w.t.Failed(); i++ {
			subject := fmt.Sprintf("s-%d-%d", n.ID(), i)
			schema := schemaBody{Schema: fmt.Sprintf(`{"type":"fixed","name":"F%d_%d","size":1}`, n.ID(), i)}
			status, answer, err := askRegistry(w.t, n, "POST", "/subjects/"+subject+"/versions", schema)
			var got toldSchema
			if err != nil || status != 200 || json.Unmarshal([]byte(answer), &got) != nil {
				w.t.Errorf("node %d, %s: status %d, %s, %v", n.ID(), subject, status, answer, err)
				return
			}
			w.mu.Lock()
			w.known[subject] = got
			w.mu.Unlock()
			if status, answer, err := askRegistry(w.t, other, "GET", "/subjects/"+subject+"/versions/1", nil); status != 200 || err != nil {
				w.t.Errorf("node %d does not know %s: %d, %s, %v", other.ID(), subject, status, answer, err)
			}
		}
	})
}

func (w *registryWriters) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.known)
}

func (w *registryWriters) await(n int) {
	w.t.Helper()
	for w.count() < n && !w.t.Failed() {
		if err := backoff.Sleep(w.t.Context(), 10*time.Millisecond); err != nil {
			w.t.Fatal(err)
		}
	}
}

func (w *registryWriters) check(n *clustertest.Node) {
	w.t.Helper()
	ids := map[int32]string{}
	for subject, want := range w.known {
		status, answer, err := askRegistry(w.t, n, "GET", "/subjects/"+subject+"/versions/latest", nil)
		var got toldSchema
		if err != nil || status != 200 || json.Unmarshal([]byte(answer), &got) != nil || got != want {
			w.t.Errorf("node %d has %s as %s, %v; acknowledged was %+v", n.ID(), subject, answer, err, want)
		}
		if other := ids[want.ID]; other != "" {
			w.t.Errorf("%s and %s both have the id %d", subject, other, want.ID)
		}
		ids[want.ID] = subject
	}
}

func TestForceNeedsTheRightToSetLevels(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		const versions = "/subjects/s/versions"
		g := startGuarded(t, c, withRegistry)
		g.grant(topicRight(metadata.ACLWrite, "_schemas"))
		wantRegistry(t, g.node, "POST", versions+"?force=false", schemaBody{Schema: `"int"`}, http.StatusOK)
		for _, path := range []string{versions + "?force=true", "/contexts/./" + versions[1:] + "?force=1"} {
			wantRegistry(t, g.node, "POST", path, schemaBody{Schema: `"string"`}, http.StatusUnauthorized)
		}
		g.clear()
		g.grant(topicRight(metadata.ACLAlterConfigs, "_schemas"))
		wantRegistry(t, g.node, "POST", versions+"?force=true", schemaBody{Schema: `"string"`}, http.StatusUnauthorized)
		g.grant(topicRight(metadata.ACLWrite, "_schemas"))
		wantRegistry(t, g.node, "POST", versions+"?force=true", schemaBody{Schema: `"string"`}, http.StatusOK, `"version":2`)
	})
}
