package console

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
)

func TestEveryAddressHasThePrefix(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	w.topic("orders", 1, 1)
	s := w.site()
	address := regexp.MustCompile(`([\w-]+)="([^"]*/ui/[^"]*)"`)
	example := strings.NewReplacer("{$}", "", "{topic}", "orders", "{partition}", "0", "{offset}", "0", "{broker}", "1")
	for pattern := range routes {
		path, isPage := strings.CutPrefix(example.Replace(pattern), "GET ")
		if !isPage {
			continue
		}
		found := address.FindAllStringSubmatch(get(t, s, path, prefixHeader, "/tools/kafka/").Body.String(), -1)
		if len(found) == 0 && !strings.HasSuffix(path, "/value") {
			t.Errorf("%s has no links", path)
		}
		for _, m := range found {
			if !strings.HasPrefix(m[2], "/tools/kafka/ui/") {
				t.Errorf("%s has %s", path, m[0])
			}
		}
	}
	for from, to := range map[string]string{"/": "/k/ui/", "/ui": "/k/ui/", "/ui/brokers/1": "/k/ui/brokers/1/"} {
		if got := get(t, s, from, prefixHeader, "/k").Header().Get("Location"); got != to {
			t.Errorf("%s leads to %s", from, got)
		}
	}
	const typed = `/ui/ href="/ui/topics"`
	if page := get(t, s, "/ui/topics?q="+url.QueryEscape(typed), prefixHeader, "/k").Body.String(); !strings.Contains(page, `value="`+html.EscapeString(typed)) {
		t.Errorf("the search text has changed:\n%s", page)
	}
}

func TestInvalidPrefixIsRejected(t *testing.T) {
	s := newWorld(t, 1).site()
	for _, prefix := range []string{"kafka", "//example.com", `/\example.com`, "https://example.com", `/a"b`, "/a;b", "/..", "/a, /b", strings.Repeat("/a", maxPrefixBytes)} {
		if rec := get(t, s, "/ui", prefixHeader, prefix); rec.Code != http.StatusBadRequest {
			t.Errorf("%s: status %d", prefix, rec.Code)
		}
	}
}

func TestLoginBelowAPrefix(t *testing.T) {
	s, link := newWorld(t, 1).site(), ""
	s.o.Policy, s.o.Logins = fixed(Policy{HTTPPolicy: openToThisMachine}), Logins{Tell: func(path string) { link = path }}
	proxy := &guest{t: t, site: s, host: "localhost:9644", remote: "127.0.0.1:1"}
	if to := proxy.do("GET", "/ui/topics", "", prefixHeader, "/k").Header().Get("Location"); to != "/k/ui/login?next=%2Fui%2Ftopics" {
		t.Errorf("a request through a proxy on this machine leads to %q", to)
	}
	proxy.do("POST", "/ui/login/link", "", prefixHeader, "/k")
	if proxy.do("POST", link, "", prefixHeader, "/k"); len(proxy.cookies) != 1 || proxy.cookies[0].Path != "/k/ui" {
		t.Errorf("the cookies are %v", proxy.cookies)
	}
}
