package s3

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/gregor-broker/gregor/storage/remote"
)

// tryPut opens a store on a mock, and returns the headers of a Put, or nil if no request arrived.
func tryPut(t *testing.T, scheme, parameters string) (http.Header, error) {
	t.Helper()
	arrived := make(chan http.Header, 1)
	endpoint := serve(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { arrived <- r.Header }))
	store, err := remote.Open(scheme+"://backups?endpoint="+endpoint+parameters, nil)
	if err == nil {
		err = store.Put(t.Context(), "id", strings.NewReader("x"), 1)
	}
	select {
	case header := <-arrived:
		return header, err
	default:
		return nil, err
	}
}

func headersOfAPut(t *testing.T, scheme, parameters string) http.Header {
	t.Helper()
	header, err := tryPut(t, scheme, parameters)
	if err != nil {
		t.Fatal(err)
	}
	return header
}

func wantSigned(t *testing.T, header http.Header, key, token string) {
	t.Helper()
	if !strings.HasPrefix(header.Get("Authorization"), "AWS4-HMAC-SHA256 Credential="+key+"/") || header.Get("X-Amz-Security-Token") != token {
		t.Errorf("want the key %s and the token %q: %v", key, token, header)
	}
}

// wantDenied checks that nothing is sent to the bucket, and that the error has the text and no secret.
func wantDenied(t *testing.T, scheme, parameters, text string) {
	t.Helper()
	header, err := tryPut(t, scheme, parameters)
	if header != nil || !errors.Is(err, remote.ErrDenied) || !strings.Contains(err.Error(), text) || strings.Contains(err.Error(), "made-up") {
		t.Errorf("request %v, error %v; want no request, and %q without a secret", header, err, text)
	}
}

func writeFile(t *testing.T, dir, name, content string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(path, []byte(content), 0o600)); err != nil {
		t.Fatal(err)
	}
	return path
}

func roleJSON(key string) string {
	return fmt.Sprintf(`{"Code":"Success","AccessKeyId":%q,"SecretAccessKey":"made-up-secret","Token":"made-up-token","Expiration":%q}`,
		key, time.Now().Add(time.Hour).UTC().Format(time.RFC3339))
}

// isolate fails the test if a metadata address is asked.
func TestWithoutCredentialsNothingIsAsked(t *testing.T) {
	isolate(t)
	wantDenied(t, "s3", "", "there are no credentials")
	wantDenied(t, "gs", "", "there are no credentials")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	wantDenied(t, "s3", "&credentials=machine", "AWS_EC2_METADATA_DISABLED")
	t.Setenv("AWS_SECRET_ACCESS_KEY", testSecret)
	wantDenied(t, "s3", "", "set both")
}

// The task role is at a fixed metadata address, so this test only chooses the source and sends nothing.
func TestTaskRoleNeedsTheURLsConsent(t *testing.T) {
	isolate(t)
	t.Setenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "/v2/credentials")
	if _, err := findIdentity(remote.URL{Scheme: "s3"}, ""); !errors.Is(err, remote.ErrDenied) {
		t.Errorf("without credentials=machine: %v", err)
	}
	if found, err := findIdentity(remote.URL{Scheme: "s3", MachineCredentials: true}, ""); err != nil || !strings.Contains(found.source, "ECS") {
		t.Errorf("with credentials=machine: %v", err)
	}
}

func TestKeysFromTheEnvironment(t *testing.T) {
	useStaticKeys(t)
	hmac := headersOfAPut(t, "gs", "")
	wantSigned(t, hmac, testKey, "")
	if !strings.Contains(hmac.Get("Authorization"), "/auto/s3/") {
		t.Errorf("Google's region is not auto: %v", hmac)
	}
	t.Setenv("AWS_SESSION_TOKEN", "made-up-token")
	wantSigned(t, headersOfAPut(t, "s3", ""), testKey, "made-up-token")
}

func TestKeysAsPeopleWriteThem(t *testing.T) {
	isolate(t)
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", writeFile(t, t.TempDir(), "keys", "[default]\nAWS_ACCESS_KEY_ID=FIRST\nAWS_SECRET_ACCESS_KEY=made-up\n"))
	wantSigned(t, headersOfAPut(t, "s3", ""), "FIRST", "")
	t.Setenv("AWS_ACCESS_KEY_ID", "SECOND\n")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "made-up\n")
	wantSigned(t, headersOfAPut(t, "s3", ""), "SECOND", "")
}

func TestSharedFile(t *testing.T) {
	isolate(t)
	writeFile(t, filepath.Join(os.Getenv("HOME"), ".aws"), "credentials",
		"[default]\naws_access_key_id=FIRST\naws_secret_access_key=made-up\n[kafka]\naws_access_key_id=SECOND\naws_secret_access_key=made-up\n[empty]\n")
	wantSigned(t, headersOfAPut(t, "s3", ""), "FIRST", "")
	t.Setenv("AWS_PROFILE", "kafka")
	wantSigned(t, headersOfAPut(t, "s3", ""), "SECOND", "")
	t.Setenv("AWS_PROFILE", "empty")
	wantDenied(t, "s3", "", "has no keys")
	t.Setenv("AWS_PROFILE", "absent")
	wantDenied(t, "s3", "", `the profile "absent"`)
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", writeFile(t, t.TempDir(), "keys", "[absent]\naws_secret_access_key made-up-secret\n"))
	wantDenied(t, "s3", "", "malformed")
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", filepath.Join(t.TempDir(), "mistyped"))
	wantDenied(t, "s3", "", "mistyped")
}

func TestRoleOfAServiceAccount(t *testing.T) {
	isolate(t)
	t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", writeFile(t, t.TempDir(), "token", "made-up-jwt"))
	t.Setenv("AWS_ENDPOINT_URL_STS", serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		const namespace = `xmlns="https://sts.amazonaws.com/doc/2011-06-15/"`
		if r.FormValue("WebIdentityToken") != "made-up-jwt" || r.FormValue("RoleArn") != "arn:aws:iam::1:role/kafka" {
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprintf(w, `<ErrorResponse %s><Error><Message>not authorized: made-up-jwt</Message></Error></ErrorResponse>`, namespace)
			return
		}
		fmt.Fprintf(w, `<AssumeRoleWithWebIdentityResponse %s><AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>IRSA</AccessKeyId>
			<SecretAccessKey>made-up</SecretAccessKey><SessionToken>made-up-token</SessionToken><Expiration>%s</Expiration>
			</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`, namespace, time.Now().Add(time.Hour).UTC().Format(time.RFC3339))
	})))
	t.Setenv("AWS_ROLE_ARN", "arn:aws:iam::1:role/kafka")
	wantSigned(t, headersOfAPut(t, "s3", ""), "IRSA", "made-up-token")
	wantDenied(t, "gs", "", "there are no credentials")
	t.Setenv("AWS_ROLE_ARN", "arn:aws:iam::1:role/other")
	wantDenied(t, "s3", "", "not authorized: [hidden]")
}

func TestPodIdentity(t *testing.T) {
	isolate(t)
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "made-up-jwt" {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		fmt.Fprint(w, roleJSON("POD"))
	}))+"/v1/credentials")
	t.Setenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", writeFile(t, t.TempDir(), "token", "made-up-jwt"))
	wantSigned(t, headersOfAPut(t, "s3", ""), "POD", "made-up-token")
	t.Setenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", writeFile(t, t.TempDir(), "token", "made-up-other"))
	wantDenied(t, "s3", "", "403")
}

func TestInstanceProfile(t *testing.T) {
	isolate(t)
	mock := http.NewServeMux()
	mock.HandleFunc("PUT /latest/api/token", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "session") })
	mock.HandleFunc("GET /latest/meta-data/iam/security-credentials/{$}", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "kafka") })
	mock.HandleFunc("GET /latest/meta-data/iam/security-credentials/kafka", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, roleJSON("EC2")) })
	t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", serve(t, mock))
	wantSigned(t, headersOfAPut(t, "s3", "&credentials=machine"), "EC2", "made-up-token")
}

func TestGoogleWorkloadIdentity(t *testing.T) {
	isolate(t)
	useServer := func(response string) {
		t.Setenv("GCE_METADATA_HOST", strings.TrimPrefix(serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Metadata-Flavor") != "Google" || r.URL.Path != "/computeMetadata/v1/instance/service-accounts/default/token" {
				w.WriteHeader(http.StatusForbidden)
			}
			fmt.Fprint(w, response)
		})), "http://"))
	}
	useServer(`{"access_token":"made-up-token","expires_in":3599,"token_type":"Bearer"}`)
	if got := headersOfAPut(t, "gs", "&credentials=machine").Get("Authorization"); got != "Bearer made-up-token" {
		t.Errorf("Authorization is %q", got)
	}
	useServer(`{}`)
	wantDenied(t, "gs", "&credentials=machine", "has no keys")
	useServer(`made-up-token`)
	wantDenied(t, "gs", "&credentials=machine", "not an access token")
}

func TestCredentialsAreRenewedBeforeTheyExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		issued, down := 0, false
		source := credentials.New(&identity{retrieve: func() (credentials.Value, error) {
			if down {
				return credentials.Value{}, errors.New("down")
			}
			issued++
			return credentials.Value{AccessKeyID: fmt.Sprint(issued), SecretAccessKey: testSecret, Expiration: time.Now().Add(time.Hour)}, nil
		}})
		for i, step := range []struct {
			after time.Duration
			down  bool
			want  string
		}{
			{0, false, "1"},
			{29 * time.Minute, false, "1"},
			{2 * time.Minute, false, "2"},
			{45 * time.Minute, true, "2"},
			{15 * time.Minute, true, ""},
			{0, false, "3"},
		} {
			time.Sleep(step.after)
			down = step.down
			if got, err := source.GetWithContext(nil); got.AccessKeyID != step.want || (err != nil) != (step.want == "") {
				t.Errorf("step %d: key %q, %v; want %q", i, got.AccessKeyID, err, step.want)
			}
		}
	})
}

func TestRejectedKeysAreReadAgain(t *testing.T) {
	isolate(t)
	dir := t.TempDir()
	useKey := func(key string) string {
		return writeFile(t, dir, "keys", "[default]\naws_access_key_id="+key+"\naws_secret_access_key=made-up\n")
	}
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", useKey("REVOKED"))
	s := openDriver(t, "s3://backups?endpoint="+serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.Header.Get("Authorization"), "REVOKED") {
			writeError(w, http.StatusForbidden, "InvalidAccessKeyId", "")
		}
	}))).(*store)
	if _, err := s.client.GetCreds(); err != nil {
		t.Fatal(err)
	}
	s.identity.askedAt = s.identity.askedAt.Add(-rejectedAfter)
	useKey("NEW")
	if first, second := s.Delete(t.Context(), "id"), s.Delete(t.Context(), "id"); !errors.Is(first, remote.ErrDenied) || second != nil {
		t.Errorf("got %v, and then %v", first, second)
	}
}

func TestASourceOfCredentialsThatIsDownDeniesNothing(t *testing.T) {
	for _, c := range []struct {
		scheme, variable string
		status           int
		code             string
	}{
		{"s3", "AWS_ENDPOINT_URL_STS", 503, ""},
		{"s3", "AWS_ENDPOINT_URL_STS", 400, "IDPCommunicationError"},
		{"s3", "AWS_ENDPOINT_URL_STS", 400, "Throttling"},
		{"s3", "AWS_CONTAINER_CREDENTIALS_FULL_URI", 429, ""},
		{"s3", "AWS_EC2_METADATA_SERVICE_ENDPOINT", 500, ""},
		{"gs", "GCE_METADATA_HOST", 503, ""},
	} {
		isolate(t)
		source := serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(c.status)
			fmt.Fprintf(w, `<ErrorResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><Error><Code>%s</Code></Error></ErrorResponse>`, c.code)
		}))
		switch c.variable {
		case "AWS_ENDPOINT_URL_STS":
			t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", writeFile(t, t.TempDir(), "token", "made-up-jwt"))
		case "GCE_METADATA_HOST":
			source = strings.TrimPrefix(source, "http://")
		}
		t.Setenv(c.variable, source)
		store := openDriver(t, c.scheme+"://backups?credentials=machine&endpoint="+serve(t, fakeS3(t)))
		if _, err := store.Get(t.Context(), "id", 0, 1); !errors.Is(err, remote.ErrUnavailable) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
