package azblob

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"

	"github.com/gregor-broker/gregor/storage/remote"
)

func writeFile(t *testing.T, name, content string) string {
	t.Helper()
	if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestCredentialsThatPreventAStart(t *testing.T) {
	for variable, want := range map[string]string{
		"AZURE_STORAGE_KEY=":                                  "there are no credentials",
		"AZURE_STORAGE_ACCOUNT=":                              "for an emulator, set AZURE_STORAGE_ACCOUNT",
		"AZURE_STORAGE_KEY=AccountName=a;AccountKey=secret":   "no connection string",
		"AZURE_STORAGE_KEY_FILE=" + t.TempDir() + "/none":     "AZURE_STORAGE_KEY_FILE: open",
		"AZURE_FEDERATED_TOKEN_FILE=" + t.TempDir() + "/none": "azure.workload.identity/client-id",
	} {
		setEnv(t, variable)
		_, err := openURL(t, "azblob://backups?endpoint="+serve(t, http.NotFound))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", variable, err)
		}
	}
}

func TestAKeyInAFileCanBeRotated(t *testing.T) {
	file := writeFile(t, filepath.Join(t.TempDir(), "key"), testKey)
	setEnv(t, "AZURE_STORAGE_KEY_FILE="+file)
	headers := make(chan http.Header, 1)
	s := storeOn(t, func(w http.ResponseWriter, r *http.Request) {
		headers <- r.Header
		w.WriteHeader(http.StatusAccepted)
	}, "", "")
	signWith := func(key string) (signature, date string) {
		writeFile(t, file, key)
		if err := s.Delete(t.Context(), "id"); err != nil {
			t.Fatal(err)
		}
		header := <-headers
		return header.Get("Authorization"), header.Get("X-Ms-Date")
	}
	for {
		plain, firstDate := signWith(testKey)
		saved, _ := signWith("\ufeff" + testKey + "\r\n")
		other, lastDate := signWith("b3RoZXI=")
		if firstDate != lastDate {
			continue // the signature covers the date, which the SDK always takes from the clock
		}
		if plain != saved || plain == other {
			t.Errorf("the signatures are %q, %q and %q", plain, saved, other)
		}
		return
	}
}

// identityService gives a token to the client that proves itself with "proof", unless it is to fail with a status.
type identityService struct {
	client         string
	status, tokens atomic.Int32
}

func (s *identityService) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	switch tenant := "https://" + r.Host + "/tenant"; {
	case strings.HasSuffix(r.URL.Path, "/openid-configuration"):
		fmt.Fprintf(w, `{"token_endpoint":"%s/token","authorization_endpoint":"%[1]s/authorize","issuer":"%[1]s/v2.0"}`, tenant)
	case s.status.Load() != 0:
		respond(int(s.status.Load()), "", `{"error":"e","error_description":"the reason","echo":"proof"}`)(w, r)
	case r.FormValue("client_id") != s.client || r.FormValue("client_assertion")+r.Header.Get("X-Identity-Header") != "proof" ||
		!strings.HasPrefix(r.FormValue("scope")+r.FormValue("resource"), "https://storage.azure.com"):
		w.WriteHeader(http.StatusUnauthorized)
	default:
		s.tokens.Add(1)
		fmt.Fprint(w, `{"access_token":"made-up-token","token_type":"Bearer","expires_in":3600}`)
	}
}

func TestIdentities(t *testing.T) {
	for _, source := range []string{"the workload identity", "the managed identity"} {
		t.Run(source, func(t *testing.T) {
			service := &identityService{client: rand.Text()} // the SDK keeps tokens by client for the whole process
			address, parameters := serve(t, service.ServeHTTP), ""
			setEnv(t, "AZURE_CLIENT_ID="+service.client, "AZURE_TENANT_ID=tenant", "AZURE_AUTHORITY_HOST="+address,
				"IDENTITY_ENDPOINT="+address, "IDENTITY_HEADER=proof")
			if source == "the workload identity" {
				t.Setenv("AZURE_FEDERATED_TOKEN_FILE", writeFile(t, filepath.Join(t.TempDir(), "token"), "proof"))
			} else {
				t.Setenv("AZURE_STORAGE_KEY", testKey) // which credentials=machine ignores
				parameters = "&credentials=machine"
			}
			s := storeOn(t, func(w http.ResponseWriter, r *http.Request) {
				if got := r.Header.Get("Authorization"); got != "Bearer made-up-token" {
					t.Errorf("the request is authorized with %q", got)
				}
				if io.Copy(io.Discard, r.Body); strings.HasSuffix(r.URL.Path, "/denied") {
					w.Header().Set("WWW-Authenticate", "Bearer authorization_uri="+address+"/tenant/authorize resource_id=https://storage.azure.com")
					w.WriteHeader(http.StatusUnauthorized)
					return
				}
				w.WriteHeader(http.StatusCreated)
			}, "", parameters)
			put := func() error { return s.Put(t.Context(), "id", strings.NewReader("x"), 1) }

			for status, kind := range map[int32]error{400: remote.ErrDenied, 429: remote.ErrUnavailable, 503: remote.ErrUnavailable} {
				service.status.Store(status)
				if err := put(); !errors.Is(err, kind) || !strings.HasSuffix(err.Error(), fmt.Sprintf(`%s: "HTTP %d the reason"`, source, status)) {
					t.Errorf("HTTP %d: %v", status, err)
				}
			}
			service.status.Store(0)
			if err := errors.Join(put(), put()); err != nil || service.tokens.Load() != 1 {
				t.Errorf("%v after %d tokens", err, service.tokens.Load())
			}
			if err := s.Put(t.Context(), "denied", strings.NewReader("x"), 1); !errors.Is(err, remote.ErrDenied) {
				t.Errorf("an upload that gets a challenge: %v", err)
			}
		})
	}
}

type hangingIdentity struct{}

func (hangingIdentity) GetToken(ctx context.Context, _ policy.TokenRequestOptions) (azcore.AccessToken, error) {
	<-ctx.Done()
	return azcore.AccessToken{}, fmt.Errorf("%w, raw message was: secret", ctx.Err())
}

func TestAHangingIdentityServiceIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		_, err := explainedTokens{hangingIdentity{}}.GetToken(ctx, policy.TokenRequestOptions{})
		err = (&store{source: "the identity"}).explain(ctx, "get", "id", err)
		if !errors.Is(err, remote.ErrUnavailable) || !strings.Contains(err.Error(), "from the identity") || strings.Contains(err.Error(), "secret") {
			t.Error(err)
		}
	})
}
