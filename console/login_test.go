package console

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/auth"
)

// guest asks a site from somewhere, with its cookies.
type guest struct {
	t            *testing.T
	site         *Site
	host, remote string
	cookies      []*http.Cookie
}

func (g *guest) do(method, path, form string, header ...string) *httptest.ResponseRecorder {
	g.t.Helper()
	r := httptest.NewRequest(method, path, strings.NewReader(form))
	r.Host, r.RemoteAddr = g.host, g.remote
	if form != "" {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	for i := 0; i+1 < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	for _, c := range g.cookies {
		r.AddCookie(c)
	}
	rec := httptest.NewRecorder()
	g.site.ServeHTTP(rec, r)
	// Unlike a browser, a guest keeps its cookie at a logout, to see whether the session has ended.
	if set := rec.Result().Cookies(); len(set) > 0 && set[0].Value != "" {
		g.cookies = set
	}
	return rec
}

var (
	openToAll         = auth.HTTPPolicy{AnonymousRemote: true, Testing: true}
	openToThisMachine = auth.HTTPPolicy{AnonymousLocal: true}
)

func fixed(p Policy) func() Policy { return func() Policy { return p } }

func TestLinkOfThisMachineServesNobodyElse(t *testing.T) {
	s, told := newWorld(t, 1).site(), ""
	s.o.Policy, s.o.Logins = fixed(Policy{Links: LinksFromThisMachine}), Logins{Operator: auth.User("admin"), Tell: func(path string) { told = path }}
	here := &guest{t: t, site: s, host: "localhost:9644", remote: "127.0.0.1:1"}
	here.do("POST", "/ui/login/link", "")
	secret := strings.TrimPrefix(told, "/ui/login?")
	for name, rec := range map[string]*httptest.ResponseRecorder{
		"from elsewhere":  (&guest{t: t, site: s, host: "localhost:9644", remote: "192.0.2.7:1"}).do("POST", "/ui/login", secret),
		"in the address":  (&guest{t: t, site: s, host: "localhost:9644", remote: "192.0.2.7:1"}).do("POST", told, ""),
		"by another host": (&guest{t: t, site: s, host: "kafka.example.com", remote: "127.0.0.1:1"}).do("POST", "/ui/login", secret),
		"through a proxy": here.do("POST", "/ui/login", secret, "X-Forwarded-For", "192.0.2.7"),
	} {
		if rec.Code != http.StatusForbidden || strings.Contains(rec.Body.String(), "Write a link") {
			t.Errorf("%s: %d", name, rec.Code)
		}
	}
	if rec := here.do("POST", "/ui/login", secret); rec.Code != http.StatusSeeOther {
		t.Errorf("from this machine: %d", rec.Code)
	}
}

func TestWhoMayLook(t *testing.T) {
	s := newWorld(t, 1).site()
	for _, c := range []struct {
		policy       auth.HTTPPolicy
		remote, host string
		header       []string
		in           bool
	}{
		{openToThisMachine, "127.0.0.1:1", "localhost:9644", nil, true},
		{openToThisMachine, "[::1]:1", "[::1]:9644", nil, true},
		{auth.HTTPPolicy{}, "127.0.0.1:1", "localhost:9644", nil, false},
		{openToThisMachine, "192.0.2.7:1", "192.0.2.1:9644", nil, false},
		{auth.HTTPPolicy{AnonymousLocal: true, AnonymousRemote: true, Authorizes: true}, "192.0.2.7:1", "192.0.2.1:9644", nil, true},
		{auth.HTTPPolicy{AnonymousRemote: true, Authorizes: true}, "192.0.2.7:1", "192.0.2.1:9644", nil, false},
		{openToAll, "192.0.2.7:1", "gregor:9644", nil, true},
		{openToAll, "127.0.0.1:1", "rebound.example.com", nil, false},
		{openToThisMachine, "127.0.0.1:1", "rebound.example.com", nil, false},
		{openToThisMachine, "127.0.0.1:1", "localhost", []string{"X-Forwarded-For", "192.0.2.7"}, false},
		{openToThisMachine, "127.0.0.1:1", "localhost", []string{"Forwarded", "for=192.0.2.7"}, false},
	} {
		s.o.Policy = fixed(Policy{HTTPPolicy: c.policy})
		g := guest{t: t, site: s, host: c.host, remote: c.remote}
		rec := g.do("GET", "/ui/topics?q=a", "", c.header...)
		if in := rec.Code == http.StatusOK; in != c.in {
			t.Errorf("%+v, from %s at %s with %q: %d", c.policy, c.remote, c.host, c.header, rec.Code)
		}
		if to := rec.Header().Get("Location"); !c.in && to != "/ui/login?next=%2Fui%2Ftopics%3Fq%3Da" {
			t.Errorf("leads to %q", to)
		}
		if rec := g.do("POST", "/ui/new-topic", "name=t", c.header...); !c.in && rec.Code != http.StatusUnauthorized {
			t.Errorf("a change without a login: %d", rec.Code)
		}
	}
}

func TestSessionsChangeAccess(t *testing.T) {
	s := newWorld(t, 1).site()
	link, password := "", "first"
	s.o.Policy = fixed(Policy{HTTPPolicy: auth.HTTPPolicy{AnonymousRemote: true, Testing: true, Authenticates: true}})
	s.o.Logins = Logins{
		Operator: auth.Anonymous, Tell: func(path string) { link = path }, Stamp: func(string) string { return password },
		Check: func(_ context.Context, _ netip.Addr, user, _ string) (auth.Principal, error) {
			return auth.User(user), nil
		},
	}
	g := &guest{t: t, site: s, host: "localhost:9644", remote: "127.0.0.1:1"}
	want := func(when string, status int) {
		t.Helper()
		if rec := g.do("GET", "/ui/access/user", ""); rec.Code != status {
			t.Errorf("%s: %d", when, rec.Code)
		}
	}
	g.do("POST", "/ui/login", "user=alice&password=first")
	want("logged in", http.StatusOK)
	password = "second"
	want("after the password was changed", http.StatusSeeOther)
	g.cookies = nil
	g.do("POST", "/ui/login/link", "")
	g.do("POST", link, "")
	want("by a link", http.StatusOK)
}

func TestLogin(t *testing.T) {
	s := newWorld(t, 1).site()
	now := began
	s.o.Now = func() time.Time { return now }
	s.sessions.now = s.o.Now
	var told string
	s.o.Policy, s.o.Logins = fixed(Policy{}), Logins{Operator: auth.User("admin"), Tell: func(path string) { told = path }, Check: func(_ context.Context, _ netip.Addr, user, password string) (auth.Principal, error) {
		if user != "alice" || password != "right" {
			return auth.Principal{}, errors.New("wrong")
		}
		return auth.User(user), nil
	}}
	password := "first"
	s.o.Logins.Stamp = func(string) string { return password }
	g := &guest{t: t, site: s, host: "kafka1.example.com:9644", remote: "192.0.2.7:1"}
	if rec := g.do("POST", "/ui/login", "user=alice&password=bad"); rec.Code != http.StatusUnauthorized || !strings.Contains(rec.Body.String(), "wrong") || !strings.Contains(rec.Body.String(), "not encrypted") {
		t.Errorf("a wrong password: %d\n%s", rec.Code, rec.Body)
	}
	for next, want := range map[string]string{
		"/ui/topics?q=a b": "/ui/topics?q=a b", "//evil.example.com/ui/": "/ui/", "https://evil.example.com/ui/": "/ui/", `/ui/\evil`: "/ui/", "/metrics": "/ui/", "": "/ui/",
	} {
		rec := g.do("POST", "/ui/login", url.Values{"user": {"alice"}, "password": {"right"}, "next": {next}}.Encode())
		if to := rec.Header().Get("Location"); rec.Code != http.StatusSeeOther || to != want {
			t.Errorf("after a login with next=%s: %d, %q", next, rec.Code, to)
		}
	}
	if c := g.cookies[0]; !c.HttpOnly || c.SameSite != http.SameSiteLaxMode || c.Name != "gregor-9644" {
		t.Errorf("cookie %+v", c)
	}
	if rec := g.do("GET", "/ui/", ""); rec.Code != http.StatusOK || !strings.Contains(rec.Body.String(), "<strong>alice</strong>") {
		t.Errorf("logged in: %d", rec.Code)
	}
	if rec := g.do("POST", "/ui/new-topic", "name=t", "Sec-Fetch-Site", "cross-site"); rec.Code != http.StatusForbidden {
		t.Errorf("a form of another site: %d", rec.Code)
	}
	password = "second"
	if rec := g.do("GET", "/ui/", ""); rec.Code != http.StatusSeeOther {
		t.Errorf("logged in with a password that was changed since: %d", rec.Code)
	}
	password = "first"
	if rec := g.do("GET", "/ui/", ""); rec.Code != http.StatusSeeOther {
		t.Errorf("an ended session has returned: %d", rec.Code)
	}
	g.do("POST", "/ui/login", "user=alice&password=right")
	g.do("POST", "/ui/logout", "")
	if rec := g.do("GET", "/ui/", ""); rec.Code != http.StatusSeeOther {
		t.Errorf("after the logout: %d", rec.Code)
	}
	if rec := g.do("GET", "/ui/", "", "Authorization", "Basic YWxpY2U6cmlnaHQ="); rec.Code != http.StatusOK {
		t.Errorf("a script's password: %d", rec.Code)
	}

	g.cookies = nil
	g.do("POST", "/ui/login/link", "")
	link := told
	told = ""
	if g.do("POST", "/ui/login/link", ""); told != "" || link == "" {
		t.Errorf("links %q and %q", link, told)
	}
	if rec := g.do("GET", link, ""); !strings.Contains(rec.Body.String(), "works once") {
		t.Errorf("the page of a link\n%s", rec.Body)
	}
	secret := strings.TrimPrefix(link, "/ui/login?")
	if rec := g.do("POST", "/ui/login", secret); rec.Code != http.StatusSeeOther {
		t.Errorf("a link: %d", rec.Code)
	}
	if rec := g.do("GET", "/ui/", ""); !strings.Contains(rec.Body.String(), "<strong>admin</strong>") {
		t.Errorf("by a link: %d", rec.Code)
	}
	if rec := g.do("POST", "/ui/login", secret); rec.Code != http.StatusUnauthorized {
		t.Errorf("a link for the second time: %d", rec.Code)
	}
	now = now.Add(loginTime)
	if rec := g.do("GET", "/ui/", ""); rec.Code != http.StatusSeeOther {
		t.Errorf("after %v: %d", loginTime, rec.Code)
	}
	g.do("POST", "/ui/login/link", "")
	now = now.Add(linkTime)
	if rec := g.do("POST", "/ui/login", strings.TrimPrefix(told, "/ui/login?")); rec.Code != http.StatusUnauthorized {
		t.Errorf("an old link: %d", rec.Code)
	}
}

func TestCookieIsSecureBehindAProxyWithTLS(t *testing.T) {
	s := newWorld(t, 1).site()
	s.o.Logins.Check = func(_ context.Context, _ netip.Addr, user, _ string) (auth.Principal, error) {
		return auth.User(user), nil
	}
	for header, secure := range map[[2]string]bool{
		{"X-Forwarded-Proto", "https"}: true, {"X-Forwarded-Proto", "https, http"}: true, {"Forwarded", `for=192.0.2.7;proto="https"`}: true,
		{"X-Forwarded-Proto", "http"}: false, {"Accept", "*/*"}: false,
	} {
		g := &guest{t: t, site: s, host: "kafka.example.com", remote: "192.0.2.7:1"}
		if g.do("POST", "/ui/login", "user=alice&password=right", header[:]...); g.cookies[0].Secure != secure {
			t.Errorf("%v: %+v", header, g.cookies[0])
		}
	}
}

func TestSecondLoginEndsTheFirstSession(t *testing.T) {
	s := newWorld(t, 1).site()
	s.o.Logins.Check = func(_ context.Context, _ netip.Addr, user, _ string) (auth.Principal, error) {
		return auth.User(user), nil
	}
	g := &guest{t: t, site: s, host: "localhost:9644", remote: "127.0.0.1:1"}
	g.do("POST", "/ui/login", "user=alice&password=right")
	first := g.cookies[0]
	g.do("POST", "/ui/login", "user=bob&password=right")
	for i, cookie := range []*http.Cookie{first, g.cookies[0]} {
		g.cookies = []*http.Cookie{cookie}
		if valid := strings.Contains(g.do("GET", "/ui/", "").Body.String(), "Log out"); valid != (i == 1) {
			t.Errorf("the cookie of login %d is valid: %t", i+1, valid)
		}
	}
}
