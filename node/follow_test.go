package node_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/broker/adminhttp"
	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/link/followhttp"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// playedLink has the topics mine and theirs, and counts the calls that reach it.
type playedLink struct {
	calls int
	err   error
}

var playedTroubles = []follow.Trouble{{Topic: "mine", What: "a"}, {Topic: "theirs", What: "b"}, {What: "c"}}

func (p *playedLink) called() error {
	p.calls++
	return p.err
}

func (p *playedLink) Add(context.Context, follow.AddRequest) (*follow.Survey, error) {
	return &follow.Survey{}, p.called()
}

func (p *playedLink) Status(context.Context) (*follow.Status, error) {
	return &follow.Status{
		Name: "old", Topics: []follow.TopicStatus{{Name: "mine"}, {Name: "theirs"}},
		Migration: &follow.Migration{TopicsOnlyHere: []string{"theirs"}, TopicsWrittenAtSource: []string{"theirs"}, ForwardedProducers: []follow.ForwardedProducer{{Topic: "theirs"}}},
		Troubles:  append([]follow.Trouble{{What: "theirs has no settings"}}, playedTroubles...), Parts: []follow.Part{{Note: "not of theirs"}},
		Awaited: "theirs-0 grows", Switch: metadata.LinkSwitch{Failure: "theirs-0 grew"},
	}, p.called()
}

func (p *playedLink) Change(context.Context, string, follow.Change) error { return p.called() }
func (p *playedLink) Remove(context.Context, string, bool) error          { return p.called() }

func (p *playedLink) SetForwarding(context.Context, string, follow.ForwardingRequest) (*follow.ForwardingResult, error) {
	return &follow.ForwardingResult{}, p.called()
}

func (p *playedLink) MoveGroup(context.Context, string, follow.MoveGroupRequest) (*follow.GroupMove, error) {
	return &follow.GroupMove{}, p.called()
}

func (p *playedLink) Switch(context.Context, string, follow.SwitchRequest) (*follow.SwitchResult, error) {
	return &follow.SwitchResult{}, p.called()
}

func (p *playedLink) Strays(_ context.Context, _ string, req follow.StraysRequest) (*follow.Strays, error) {
	s := &follow.Strays{Troubles: playedTroubles}
	for _, topic := range []string{"mine", "theirs"} {
		if req.Allowed(topic) {
			s.Records = append(s.Records, follow.Stray{Topic: topic})
		}
	}
	if req.Write {
		s.Written = len(s.Records)
	}
	return s, p.called()
}

// askFollow hands a request to the routes as if it came from this machine, unless shape says otherwise.
func askFollow(routes http.Handler, line, body string, shape ...func(*http.Request)) (int, string) {
	method, path, _ := strings.Cut(line, " ")
	r, w := httptest.NewRequest(method, "http://localhost:9644"+path, strings.NewReader(body)), httptest.NewRecorder()
	r.RemoteAddr = "127.0.0.1:1"
	for _, f := range shape {
		f(r)
	}
	routes.ServeHTTP(w, r)
	return w.Code, w.Body.String()
}

func asAlice(r *http.Request) { r.SetBasicAuth("alice", "pw") }

func TestWhoMayFollow(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		const authorizer = "authorizer.class.name=" + access.StandardAuthorizer
		open := func(lines ...string) *clustertest.Node {
			return cluster.Standalone(lines...)
		}
		plain, forTests, logins := open(), open("testing.enable=true"), clustertest.StartWithLogin(t, cluster)
		mixed := clustertest.StartWithLogin(t, cluster, "listeners=CLIENTS://127.0.0.1:0,MORE://127.0.0.1:0,LOCAL://127.0.0.1:0")
		here := func(*http.Request) {}
		elsewhere := func(r *http.Request) { r.RemoteAddr = "192.0.2.1:1" }
		rebound := func(r *http.Request) { r.Host = "other.example:9644" }
		for name, c := range map[string]struct {
			n            *clustertest.Node
			shape        func(*http.Request)
			look, change int
		}{
			"on this machine":          {plain, here, 200, 200},
			"from elsewhere":           {plain, elsewhere, 401, 401},
			"through a proxy":          {plain, func(r *http.Request) { r.Header.Set("X-Forwarded-For", "192.0.2.1") }, 401, 401},
			"under a foreign name":     {plain, rebound, 401, 401},
			"a page of another site":   {plain, func(r *http.Request) { r.Header.Set("Sec-Fetch-Site", "cross-site") }, 200, 403},
			"the same, older browser":  {plain, func(r *http.Request) { r.Header.Set("Origin", "http://other.example") }, 200, 403},
			"testing, from elsewhere":  {forTests, elsewhere, 200, 401},
			"logins, without one":      {logins, here, 401, 401},
			"one listener with logins": {mixed, here, 200, 401},
			"a wrong password":         {mixed, func(r *http.Request) { r.SetBasicAuth("alice", "other") }, 401, 401},
			"a user from elsewhere":    {logins, func(r *http.Request) { elsewhere(r); rebound(r); asAlice(r) }, 200, 200},
			"a user without rights":    {clustertest.StartWithLogin(t, cluster, authorizer, "super.users=User:admin"), asAlice, 403, 403},
			"a super user":             {clustertest.StartWithLogin(t, cluster, authorizer, "super.users=User:alice"), asAlice, 200, 200},
		} {
			for line, want := range map[string]int{
				"GET /follow": c.look, "GET /follow/old/strays": c.look, "POST /follow": c.change, "PATCH /follow/old": c.change,
				"DELETE /follow/old": c.change, "POST /follow/old/switch": c.change, "POST /follow/old/strays": c.change,
				"POST /follow/old/forwarding": c.change, "POST /follow/old/move-group": c.change,
			} {
				link := &playedLink{}
				status, text := askFollow(followRoutes(c.n, link), line, "", c.shape)
				if status == http.StatusNoContent {
					status = http.StatusOK
				}
				if status != want || (link.calls == 1) != (want == http.StatusOK) {
					t.Errorf("%s, %s: %d %s after %d calls, want %d", name, line, status, text, link.calls, want)
				}
			}
		}
	})
}

func TestFollowShowsOnlyWhatTheAskerMaySee(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := clustertest.StartWithLogin(t, c, "authorizer.class.name="+access.StandardAuthorizer, "super.users=User:admin")
		allow := func(op metadata.ACLOperation, on metadata.ACLResourceType, name string) {
			acl := metadata.ACL{
				ACLResource: metadata.ACLResource{Type: on, Name: name, Pattern: metadata.ACLPatternLiteral},
				ACLEntry:    metadata.ACLEntry{Principal: "User:alice", Host: "*", Operation: op, Permission: metadata.ACLAllow},
			}
			if _, err := n.Controller.CreateACLs(t.Context(), []metadata.ACL{acl}); err != nil {
				t.Fatal(err)
			}
		}
		routes := followRoutes(n, &playedLink{})
		strays := func(method string, records, written int) {
			t.Helper()
			var s follow.Strays
			_, text := askFollow(routes, method+" /follow/old/strays", `{"write":true}`, asAlice)
			if json.Unmarshal([]byte(text), &s) != nil || len(s.Records) != records || s.Written != written || len(s.Troubles) != 2 || strings.Contains(text, "theirs") {
				t.Errorf("%s: %s", method, text)
			}
		}
		pages, alice := n.FollowAPI(&playedLink{}), auth.Requester{Principal: auth.User("alice"), Address: netip.IPv6Loopback()}
		_, statusErr := pages.LinkStatus(t.Context(), alice)
		if _, _, err := pages.Strays(t.Context(), alice, "old"); err != kerr.ClusterAuthorizationFailed || statusErr != err {
			t.Errorf("the console without a right: %v, %v", statusErr, err)
		}
		allow(metadata.ACLDescribe, metadata.ACLCluster, metadata.ACLClusterName)
		allow(metadata.ACLDescribe, metadata.ACLTopic, "mine")
		if status, text := askFollow(routes, "GET /follow", "", asAlice); status != http.StatusOK || strings.Count(text, "mine") != 2 || strings.Contains(text, "theirs") {
			t.Errorf("%d %s", status, text)
		}
		if status, text := askFollow(routes, "POST /follow", "", asAlice); status != http.StatusForbidden || !strings.Contains(text, "User:alice lacks ALTER on the cluster") {
			t.Errorf("%d %s", status, text)
		}
		strays("GET", 0, 0)
		allow(metadata.ACLRead, metadata.ACLTopic, "mine")
		strays("GET", 1, 0)
		strays("POST", 0, 0)
		status, statusErr := pages.LinkStatus(t.Context(), alice)
		records, troubles, err := pages.Strays(t.Context(), alice, "old")
		if shown := fmt.Sprint(status, records, troubles); statusErr != nil || err != nil || strings.Count(shown, "mine") != 4 || strings.Contains(shown, "theirs") {
			t.Errorf("the console: %s, %v, %v", shown, statusErr, err)
		}
		allow(metadata.ACLWrite, metadata.ACLTopic, "mine")
		strays("POST", 1, 1)
	})
}

func TestRefusalsOfFollow(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Standalone()
		for body, want := range map[string]string{
			`{"link":"old"}`:                 `unknown field \"link\"`,
			`{"properties":{"a":4711}}`:      "wrong type",
			`{"rate":4711.5}`:                "wrong type",
			`{"properties":{"a":"4711"x}}`:   "no JSON",
			`{"properties":{"a":"4711`:       "unexpected EOF",
			`{} {}`:                          "more than one",
			`"` + strings.Repeat("a", 1<<20): "larger than 1 MiB",
		} {
			link := &playedLink{}
			status, text := askFollow(followRoutes(n, link), "POST /follow", body)
			if status != http.StatusBadRequest || !strings.Contains(text, want) || strings.Contains(text, "4711") || link.calls > 0 {
				t.Errorf("%.40s: %d %s", body, status, text)
			}
		}
		for err, want := range map[error]int{
			fmt.Errorf("why: %w", kerr.InvalidRequest): 400, fmt.Errorf("%w: why", kerr.ResourceNotFound): 404,
			fmt.Errorf("why: %w", kerr.PolicyViolation): 409, errors.New("why"): 503,
		} {
			if status, text := askFollow(followRoutes(n, &playedLink{err: err}), "DELETE /follow/old", ""); status != want || text != `{"error":"why"}`+"\n" {
				t.Errorf("%v: %d %s", err, status, text)
			}
		}
	})
}

// TestFollowOverHTTP asks the node's own server, so that routes, pages and metrics are known to be wired.
func TestFollowOverHTTP(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		source, here := c.Standalone(), c.Standalone("http.address=127.0.0.1:0")
		source.CreateTopic("t", 1, 1)
		source.Produce("t", "v")
		if text := fmt.Sprint(clustertest.Scrape(t, here)); strings.Contains(text, "follow_") {
			t.Errorf("without a link: %s", text)
		}
		const secret = "a-secret"
		link := fmt.Sprintf(`{"name":"old","servers":[%q],"properties":{"sasl.jaas.config":%q}}`, source.Addr(""), secret)
		if status, text := here.Do(http.MethodPost, "/follow", link); status != http.StatusOK || strings.Contains(text, secret) {
			t.Fatalf("%d %s", status, text)
		}
		clustertest.Soon(t, "copied bytes", func() bool { return clustertest.Scrape(t, here)["follow_bytes_total"] != "0" })
		if m := clustertest.Scrape(t, here); m[`follow_state{link="old",state="shadow"}`] != "1" || m[`follow_state{link="old",state="own"}`] != "0" || m["follow_cut_records_total"] != "0" {
			t.Errorf("%v", m)
		}
		for _, path := range []string{"/follow", "/ui/following"} {
			if status, text := here.Do(http.MethodGet, path, ""); status != http.StatusOK || !strings.Contains(text, source.Addr("")) || strings.Contains(text, secret) {
				t.Errorf("%s: %d %s", path, status, text)
			}
		}
	})
}

func followRoutes(n *clustertest.Node, link followhttp.Follower) http.Handler {
	return adminhttp.Guards{Gate: n.Gate, Log: n.Log}.Guarded(n.FollowAPI(link).Routes())
}

// Shards that copy a source's groups hear of no deleted topic. Only the last shard, which has the trial groups, is the cluster's own.
func TestWhichShardsHearOfADeletionDuringALink(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		source, here := c.Standalone("offsets.topic.num.partitions=3"), c.Standalone("offsets.topic.num.partitions=3")
		clustertest.NewTranscript(t, source).Topics("a")
		for range 2 {
			clustertest.NewTranscript(t, here).Topics()
			here.AwaitLoaded()
			before := here.Image().Revision
			if _, err := here.Follow().Add(t.Context(), follow.AddRequest{Name: "old", Servers: []string{source.Addr("")}, ReplaceGroups: true}); err != nil {
				t.Fatal(err)
			}
			clustertest.Soon(t, "the link's shards", func() bool { return len(here.Groups.Partitions()) == 4 })
			here.AwaitLoaded()
			if got := fmt.Sprint(here.Witnesses(before, false), here.Witnesses(here.Image().Revision, true)); got != "[] [3]" {
				t.Errorf("the shards that hear of a deletion before the link, and during it: %s", got)
			}
			if err := here.Follow().Remove(t.Context(), "old", false); err != nil {
				t.Fatal(err)
			}
		}
	})
}
