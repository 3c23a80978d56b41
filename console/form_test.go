package console

import (
	"context"
	"encoding/base64"
	"errors"
	"html"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/auth"
)

func TestAddressOfEveryChangeLeadsToAPage(t *testing.T) {
	_, s := newChangeable(t)
	mux := http.NewServeMux()
	for pattern := range routes {
		mux.Handle(pattern, http.NotFoundHandler())
	}
	example := strings.NewReplacer("{topic}", "orders", "{broker}", "1")
	for pattern := range routes {
		path, isChange := strings.CutPrefix(pattern, "POST ")
		if !isChange || routes["GET "+path] != nil {
			continue
		}
		to, err := url.Parse(get(t, s, example.Replace(path)+"?all=1").Header().Get("Location"))
		if err != nil {
			t.Fatal(err)
		}
		if _, found := mux.Handler(&http.Request{Method: http.MethodGet, URL: to}); found == "GET /ui/" || routes[found] == nil || to.RawQuery != "all=1" {
			t.Errorf("%s leads to %q", path, to)
		}
	}
}

func TestChangeIsConfirmedOnce(t *testing.T) {
	t.Parallel()
	_, s := newChangeable(t)
	g := &guest{t: t, site: s, host: "localhost:9644", remote: "127.0.0.1:1"}
	next := g.do("POST", "/ui/topics/orders/write", "value=x").Header().Get("Location")
	for i, path := range []string{next, next, "/ui/topics/orders?done=written"} {
		if confirmed := strings.Contains(get(t, s, path).Body.String(), "The record was written"); confirmed != (i == 0) {
			t.Errorf("page %d, %s, confirms: %t", i+1, path, confirmed)
		}
	}
}

func TestRefusalIsToldOnce(t *testing.T) {
	_, s := newChangeable(t)
	g := &guest{t: t, site: s, host: "localhost:9644", remote: "127.0.0.1:1"}
	if n := strings.Count(g.do("POST", "/ui/group/reset", "id=billing&to=offset&value=x").Body.String(), "is no offset"); n != 1 {
		t.Errorf("the error is shown %d times", n)
	}
}

var keptOnPage = regexp.MustCompile(`name="kept-form" value="([^"]+)"`)

func TestFormOutlivesItsSession(t *testing.T) {
	c, s := newChangeable(t)
	s.o.Policy = fixed(Policy{})
	s.o.Logins.Check = func(_ context.Context, _ netip.Addr, user, password string) (auth.Principal, error) {
		if password != "right" {
			return auth.Principal{}, errors.New("wrong")
		}
		return auth.User(user), nil
	}
	for _, test := range []struct{ path, form, want string }{
		{"/ui/new-topic", "name=t&settings=a%3D%22b%22%0D%0Ac%3Dd", "a=\"b\"\r\nc=d</textarea>"},
		{"/ui/access/user?change=1", "user=bob&password=s3cret&again=s3cret", `value="bob" required readonly`},
		{"/ui/topics/orders/empty", "confirm=orders", `name="confirm" value="orders"`},
		{"/ui/group/delete?id=billing", "", "<h1>billing</h1>"},
	} {
		g := &guest{t: t, site: s, host: "localhost:9644", remote: "127.0.0.1:1"}
		login := func(page, password string) string {
			t.Helper()
			kept := keptOnPage.FindStringSubmatch(page)
			if kept == nil {
				t.Fatalf("%s: the form is not kept in\n%s", test.path, page)
			}
			if form, _ := base64.RawURLEncoding.DecodeString(kept[1]); strings.Contains(string(form), "s3cret") {
				t.Errorf("%s: the page has the new password", test.path)
			}
			return url.Values{"user": {"alice"}, "password": {password}, "next": {test.path}, keptField: {kept[1]}}.Encode()
		}
		form := login(g.do("POST", test.path, test.form).Body.String(), "mistyped")
		form = login(g.do("POST", "/ui/login", form).Body.String(), "right")
		form = login(g.do("POST", test.path, form).Body.String(), "right") // "back to the form", without a login
		if rec := g.do("POST", "/ui/login", form); rec.Code != http.StatusTemporaryRedirect || rec.Header().Get("Location") != test.path {
			t.Fatalf("%s: the login leads to %d %s", test.path, rec.Code, rec.Header().Get("Location"))
		}
		if page := html.UnescapeString(g.do("POST", test.path, form).Body.String()); !strings.Contains(page, test.want) || !strings.Contains(page, "send it again") {
			t.Errorf("%s: %q is missing in\n%s", test.path, test.want, page)
		}
	}
	if c.sent.Load() != 0 {
		t.Error("a kept form has changed something")
	}
}

// FuzzKeptForm wants a form with a kept form to be marked as such, or refused, so that it never makes a change.
func FuzzKeptForm(f *testing.F) {
	f.Add(base64.RawURLEncoding.EncodeToString([]byte("name=t&a=%22")))
	f.Add("%")
	f.Fuzz(func(t *testing.T, kept string) {
		v := &visit{Request: &http.Request{Method: http.MethodPost, URL: &url.URL{RawQuery: "id=g"}, PostForm: url.Values{keptField: {kept}}}}
		if err := v.unpackKeptForm(); err == nil && (!v.PostForm.Has(keptField) || !v.Form.Has("id")) {
			t.Errorf("%q becomes %v", kept, v.Form)
		}
	})
}

func TestEmptyPartitionHasNoRangeOfOffsets(t *testing.T) {
	c, s := newChangeable(t)
	c.write(partition{"other", 0}, 0, began, 0)
	if page := get(t, s, "/ui/topics/orders/records/0/0").Body.String(); !strings.Contains(page, "has no records now") {
		t.Error(page)
	}
}

func TestHeadersAsJSONAreRejected(t *testing.T) {
	w := newTimedWorld(t)
	v := &visit{Request: &http.Request{Form: url.Values{"headers": {`{"token":"YQ=="}`}}}, site: w.site(), img: w.img}
	if r, err := v.typedRecord("t"); err == nil {
		t.Errorf("the record has the headers %q", r.Headers)
	}
}
