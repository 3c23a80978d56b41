package console

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// startIssuer serves an OpenID Connect provider on loopback. The provider asks visitors only for a name, and checks no secret.
// All users are in the group that team names at the moment, and in 199 other groups.
func startIssuer(t *testing.T, team *atomic.Value) (address string) {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	harness.Must(t, err)
	mux := http.NewServeMux()
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	encode := base64.RawURLEncoding.EncodeToString
	respond := func(w http.ResponseWriter, format string, args ...any) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, format, args...)
	}
	mux.HandleFunc("GET /.well-known/openid-configuration", func(w http.ResponseWriter, _ *http.Request) {
		respond(w, `{"issuer":"%[1]s","authorization_endpoint":"%[1]s/login","token_endpoint":"%[1]s/token","jwks_uri":"%[1]s/keys"}`, server.URL)
	})
	mux.HandleFunc("GET /keys", func(w http.ResponseWriter, _ *http.Request) {
		respond(w, `{"keys":[{"kty":"RSA","kid":"1","e":"AQAB","n":%q}]}`, encode(key.N.Bytes()))
	})
	mux.HandleFunc("GET /login", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `<!doctype html><form method="post"><input id="visitor" name="visitor"></form>`)
	})
	mux.HandleFunc("POST /login", func(w http.ResponseWriter, r *http.Request) {
		query := url.Values{"code": {r.FormValue("visitor")}, "state": {r.FormValue("state")}}
		http.Redirect(w, r, r.FormValue("redirect_uri")+"?"+query.Encode(), http.StatusSeeOther)
	})
	mux.HandleFunc("POST /token", func(w http.ResponseWriter, r *http.Request) {
		client, _, _ := r.BasicAuth()
		subject, audience := r.FormValue("code"), client
		if r.FormValue("grant_type") == "client_credentials" {
			subject, audience = client, r.FormValue("scope")
		}
		const seconds = 3600
		now := time.Now().Unix()
		groups := []string{fmt.Sprintf("%q", team.Load())}
		for range 199 {
			groups = append(groups, fmt.Sprintf("%.36q", rand.Text()+rand.Text()))
		}
		claims := fmt.Appendf(nil, `{"iss":%q,"aud":%q,"sub":%q,"email":%q,"iat":%d,"exp":%d,"groups":[%s]}`,
			server.URL, audience, subject, subject+"@example.com", now, now+seconds, strings.Join(groups, ","))
		content := encode([]byte(`{"alg":"RS256","kid":"1"}`)) + "." + encode(claims)
		digest := sha256.Sum256([]byte(content))
		signature, err := rsa.SignPKCS1v15(nil, key, crypto.SHA256, digest[:])
		if err != nil {
			t.Error(err)
		}
		respond(w, `{"token_type":"Bearer","access_token":%[1]q,"id_token":%[1]q,"expires_in":%d}`, content+"."+encode(signature), seconds)
	})
	return server.URL
}
