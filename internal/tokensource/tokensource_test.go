package tokensource

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const secret = "hunter2/+"

// provider serves requests without a socket.
type provider http.HandlerFunc

func (p provider) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/json")
	p(w, r)
	return w.Result(), nil
}

func endpointOf(t *testing.T, p provider) *endpoint {
	t.Helper()
	e, err := newEndpoint(&url.URL{Scheme: "https", Host: "login.invalid"}, map[string]string{ClientIDKey: "shop", ClientSecretKey: secret})
	if err != nil {
		t.Fatal(err)
	}
	e.client.Transport = p
	return e
}

func TestTokensAreRenewedEarlyAndOutlastAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, status := time.Now(), 0
		e := endpointOf(t, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			fmt.Fprintf(w, `{"access_token":"issued at %.0f","expires_in":100}`, time.Since(began).Seconds())
		})
		for _, step := range []struct {
			second, status int
			want           string
		}{
			{0, 200, "issued at 0"}, {49, 200, "issued at 0"}, {50, 200, "issued at 50"}, {149, 503, "issued at 50"}, {150, 503, "503"}, {151, 200, "issued at 151"},
		} {
			<-time.After(time.Duration(step.second)*time.Second - time.Since(began))
			status = step.status
			if got := fmt.Sprint(e.token(t.Context())); !strings.Contains(got, step.want) {
				t.Errorf("%+v: got %s", step, got)
			}
		}
	})
}

func expiringAt(second int64) string {
	return "a." + base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, `{"exp":%d}`, second)) + ".c"
}

func TestTheTokenTellsItsLifetimeIfTheProviderDoesNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		requests := 0
		e := endpointOf(t, func(w http.ResponseWriter, _ *http.Request) {
			requests++
			fmt.Fprintf(w, `{"access_token":%q}`, expiringAt(time.Now().Add(time.Hour).Unix()))
		})
		for range 60 {
			e.token(t.Context())
			<-time.After(time.Minute)
		}
		if requests != 2 {
			t.Errorf("%d requests in the lifetime of one token", requests)
		}
	})
}

func TestATokenInItsLastSecondIsNotUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		endOfMinute := func() string { return expiringAt(time.Now().Truncate(time.Minute).Add(time.Minute).Unix()) }
		e := endpointOf(t, func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"access_token":%q,"expires_in":60}`, endOfMinute())
		})
		<-time.After(59 * time.Second)
		token, err := (&Source{fetch: e.token}).Token(t.Context())
		if left := time.Until(expiryOf(token)); err != nil || left != time.Minute {
			t.Errorf("the token has %v left: %v", left, err)
		}
	})
}

func TestSecretReachesNoErrorAndNoOtherAddress(t *testing.T) {
	for status, body := range map[int]string{401: `{"error":"invalid_client","error_description":"%s"}`, 500: "<html>%s", 307: "%s"} {
		e := endpointOf(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Host != "login.invalid" {
				t.Error("the client followed a redirect")
			}
			w.Header().Set("Location", "http://other.invalid/")
			w.WriteHeader(status)
			fmt.Fprintf(w, body, secret+" "+url.QueryEscape(secret))
		})
		if got := fmt.Sprint(e.token(t.Context())); strings.Contains(got, "hunter2") || !strings.Contains(got, http.StatusText(status)) {
			t.Error(got)
		}
	}
}

func TestAddresses(t *testing.T) {
	for address, accepted := range map[string]bool{
		"https://login.invalid/token": true, "http://localhost:1/": true, "http://[::1]:1/": true, "file:token": true, "file:///token": true,
		"http://login.invalid/token": false, "HTTP://127.0.0.1.invalid/": false, "https://a:hunter2@login.invalid/": false, "/token": false, "file://tmp/token": false,
	} {
		source, err := New(map[string]string{URLKey: address, ClientIDKey: "shop", ClientSecretKey: secret})
		if (err == nil) != accepted || strings.Contains(fmt.Sprint(err), "hunter2") {
			t.Errorf("%s: %v", address, err)
		}
		if err != nil {
			continue
		}
		source.fetch = nil // must not be called
		if source.Authorize(httptest.NewRequest("GET", "http://broker.invalid/", nil)) == nil {
			t.Error("a token goes to another machine without TLS")
		}
	}
}

func TestTokenFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "my token")
	source, err := New(map[string]string{URLKey: "file:" + path})
	if err != nil {
		t.Fatal(err)
	}
	for content, want := range map[string]string{
		"a.b.c": "a.b.c<nil>", "\ufeffd.e.f\r\n": "d.e.f<nil>", "\n": "is empty", `{"access_token":"hunter2"}`: "only the token",
		expiringAt(60): "expired at 1970-01-01T00:01:00Z", expiringAt(1 << 35): "<nil>",
		"Bearer hunter2": "only the token", "\xff\xfea\x00": "a<nil>", "hunter2\xe4": "UTF-8", strings.Repeat("a", maxFileBytes+1): "larger than",
	} {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(source.Token(t.Context())); !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%.30q: got %.200s, want %s", content, got, want)
		}
	}
}

func FuzzNew(f *testing.F) {
	f.Add("http://localhost/token?a=b", "cluster=a, pool=b")
	f.Fuzz(func(t *testing.T, address, extensions string) {
		_, err := New(map[string]string{URLKey: address, ExtensionsKey: extensions, ClientIDKey: "shop", ClientSecretKey: secret})
		if parsed, _ := url.Parse(address); err == nil && parsed.Scheme != "file" && Exposed(parsed) {
			t.Errorf("%q is accepted", address)
		}
	})
}

func FuzzExpiry(f *testing.F) {
	f.Add(expiringAt(60))
	f.Fuzz(func(t *testing.T, token string) {
		if expiry := expiryOf(token); !expiry.IsZero() && expiry.Unix() < 0 {
			t.Errorf("%q expires at %v", token, expiry)
		}
	})
}
