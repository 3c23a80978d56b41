package main

import (
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/tests/kit/released"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// TestPromisedRoutes sends a request to each route of a running node, so it does not matter where the routes are declared.
func TestPromisedRoutes(t *testing.T) {
	t.Parallel()
	registry := testutil.ClosedPort(t)
	p := startWith(t, "listeners=PLAINTEXT://127.0.0.1:0", "metadata.store=memory", "testing.enable=true", "schema.registry.address="+registry)
	addresses := map[string]string{"http": p.http, "registry": registry}

	list := released.Read(t, "routes")
	candidates := slices.Clone(list.Lines)
	if released.Renewing() {
		candidates = append(candidates, released.RoutesInSource(t)...) // only a guess that the node confirms enters the list
	}
	var facts []string
	for _, line := range slices.Compact(slices.Sorted(slices.Values(candidates))) {
		if port, route, _ := strings.Cut(line, " "); serves(t, addresses[port], route) {
			facts = append(facts, line)
		}
	}
	list.Check(t, facts)

	for port, routes := range map[string][]string{
		"http": {
			"GET /gone", "DELETE /metrics", "GET /ui/gone", "POST /ui/gone", "GET /ui/topics/{topic}/gone", "POST /test/gone", "POST /tier/gone",
			"PUT /follow/{name}", "POST /follow/{name}/gone", "GET /balance/gone", "GET /debug/pprof/gone", "GET /livez?gone",
		},
		"registry": {"GET /gone", "PUT /subjects", "GET /subjects/{subject}/gone"},
	} {
		for _, route := range routes {
			if serves(t, addresses[port], route) {
				t.Errorf("%s %s does not exist, but counts as served", port, route)
			}
		}
	}
}

// startWith starts a node in a directory of its own, with its HTTP listener on a free port.
func startWith(t *testing.T, settings ...string) *process {
	t.Helper()
	var args []string
	for _, setting := range append([]string{"http.address=127.0.0.1:0"}, settings...) {
		args = append(args, "--override", setting)
	}
	return start(t, t.TempDir(), nil, args...)
}

var pathParameter = regexp.MustCompile(`\{\w+\}`)

// serves reports whether a route such as "GET /ui/topics/{topic}" exists. A route that exists may respond with 404 too,
// but its response differs from the response for an unknown path beside it.
// A route with a query exists if the query changes the response.
func serves(t *testing.T, address, route string) bool {
	t.Helper()
	method, path, _ := strings.Cut(route, " ")
	if plain, _, ok := strings.Cut(path, "?"); ok {
		return get(t, "http://"+address+path) != get(t, "http://"+address+plain)
	}
	path = pathParameter.ReplaceAllString(strings.Replace(path, "{file}", "console.css", 1), "1")
	request := func(path string) (status int, notFound string) {
		// The profiles take 30 seconds by default.
		req, err := http.NewRequestWithContext(t.Context(), method, "http://"+address+path+"?seconds=1", nil)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := http.DefaultTransport.RoundTrip(req) // follows no redirect
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusNotFound {
			return resp.StatusCode, "" // some bodies never end
		}
		body, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		return resp.StatusCode, string(body)
	}
	status, body := request(path)
	if status != http.StatusNotFound {
		return status != http.StatusMethodNotAllowed
	}
	unknownPath := "/no/such/route/in/any/release"
	for _, prefix := range []string{"", "/" + strings.Split(path, "/")[1], path[:strings.LastIndex(path, "/")]} {
		if _, unknown := request(strings.TrimSuffix(prefix, "/") + unknownPath); body == unknown {
			return false
		}
	}
	return true
}
