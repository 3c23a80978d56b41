package adminhttp

import (
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/metadata/service"
)

func TestAdminServer(t *testing.T) {
	t.Parallel()
	var broken error
	l, err := Bind(t.Context(), new(net.ListenConfig).Listen, "127.0.0.1:0", true, zerolog.Nop())
	if err != nil {
		t.Fatal(err)
	}
	a := Serve(l, (*http.Server).Serve)
	a.Route(Guards{}, service.Offer{
		Routes: map[string]http.Handler{"GET /metrics": http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "gregor_up 1\n") })},
		Checks: []service.Check{{Name: "metadata", OK: func() error { return nil }}, {Name: "logs", OK: func() error { return broken }}},
	})
	base := "http://" + a.Addr().String()
	client := &http.Client{}
	get := func(path string) (int, string) {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, base+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		return resp.StatusCode, string(body)
	}
	expect := func(path string, status int, part string) {
		t.Helper()
		if s, body := get(path); s != status || !strings.Contains(body, part) {
			t.Errorf("%s: got %d %q, want %d with %q", path, s, body, status, part)
		}
	}
	expect("/livez", 200, "ok")
	expect("/readyz", 200, "ok")
	expect("/readyz?verbose", 200, "[+]logs ok")
	expect("/metrics", 200, "gregor_up 1")
	expect("/debug/pprof/cmdline", 200, "")
	expect("/nothing", 404, "")
	broken = service.Warning("disk warm")
	expect("/readyz", 200, "ok")
	expect("/readyz?verbose", 200, "[!]logs ok, but disk warm")
	broken = errors.New("disk on fire")
	expect("/readyz", 503, "[-]logs failed: disk on fire")
	expect("/livez", 200, "ok")

	client.CloseIdleConnections()
	if err := a.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := net.Dial("tcp", a.Addr().String()); err == nil {
		t.Error("the port is still open")
	}
}

// TestAdminAddressInUse: an address that somebody asked for ends the start when it is in use.
// In place of the default there is another port.
func TestAdminAddressInUse(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if _, err := Bind(t.Context(), new(net.ListenConfig).Listen, l.Addr().String(), true, zerolog.Nop()); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("got %v", err)
	}
	other, err := Bind(t.Context(), new(net.ListenConfig).Listen, l.Addr().String(), false, zerolog.Nop())
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	if at := other.Addr().String(); at == l.Addr().String() || !strings.HasPrefix(at, "127.0.0.1:") {
		t.Errorf("at %s in place of %s", at, l.Addr())
	}
}

func TestProfilesStayOnLoopback(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		bound, remote, host string
		want                int
	}{
		"loopback":             {"127.0.0.1:1", "127.0.0.1:5", "127.0.0.1:1", 200},
		"loopback by name":     {"127.0.0.1:1", "127.0.0.1:5", "localhost:1", 200},
		"ipv6":                 {"[::1]:1", "[::1]:5", "[::1]:1", 200},
		"bound to all":         {"0.0.0.0:1", "127.0.0.1:5", "127.0.0.1:1", 404},
		"foreign peer":         {"127.0.0.1:1", "10.0.0.1:5", "127.0.0.1:1", 403},
		"rebound foreign name": {"127.0.0.1:1", "127.0.0.1:5", "evil.example:1", 403},
		"through a proxy":      {"127.0.0.1:1", "127.0.0.1:5", "localhost:1", 403},
	} {
		t.Run(name, func(t *testing.T) {
			bound, err := net.ResolveTCPAddr("tcp", tc.bound)
			if err != nil {
				t.Fatal(err)
			}
			req := httptest.NewRequest(http.MethodGet, "/debug/pprof/cmdline", nil)
			req.RemoteAddr, req.Host = tc.remote, tc.host
			if name == "through a proxy" {
				req.Header.Set("X-Forwarded-For", "192.0.2.1")
			}
			rec := httptest.NewRecorder()
			adminHandler(bound, Guards{}, service.Offer{}).ServeHTTP(rec, req)
			if rec.Code != tc.want {
				t.Fatalf("got %d, want %d", rec.Code, tc.want)
			}
		})
	}
}

func TestChecksWithOneNameShareALine(t *testing.T) {
	var checks readiness
	for _, c := range []struct {
		name string
		err  error
	}{{"a", nil}, {"b", service.Warning("first")}, {"a", service.Warning("first")}, {"a", service.Warning("second")}, {"b", errors.New("broken")}} {
		checks = append(checks, service.Check{Name: c.name, OK: func() error { return c.err }})
	}
	w := httptest.NewRecorder()
	checks.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/readyz", nil))
	if want := "[!]a ok, but first\n[-]b failed: broken\n"; w.Code != http.StatusServiceUnavailable || w.Body.String() != want {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}
