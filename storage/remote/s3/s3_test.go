package s3

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/storage/remote/storetest"
	"github.com/gregor-broker/gregor/tests/kit/faultyhttp"
)

const (
	testKey    = "MADEUPKEY"
	testSecret = "made-up-secret"
)

// isolate hides the credentials of whoever runs the tests, and points every address of credentials at a mock that must stay unused.
func isolate(t *testing.T) {
	t.Helper()
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	t.Setenv("HOME", t.TempDir())
	t.Setenv("USERPROFILE", os.Getenv("HOME"))
	unused := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		t.Errorf("unexpected request for credentials: %s %s", r.Method, r.URL)
		w.WriteHeader(http.StatusNotFound)
	}))
	t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", unused)
	t.Setenv("AWS_ENDPOINT_URL_STS", unused)
	t.Setenv("GCE_METADATA_HOST", strings.TrimPrefix(unused, "http://"))
}

func useStaticKeys(t *testing.T) {
	t.Helper()
	isolate(t)
	t.Setenv("AWS_ACCESS_KEY_ID", testKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", testSecret)
}

func serve(t *testing.T, handler http.Handler) (url string) {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

func mustOpen(t *testing.T, url string) remote.Store {
	t.Helper()
	store, err := remote.Open(url, nil)
	if err != nil {
		t.Fatal(err)
	}
	return store
}

// openDriver returns a store without retries, whose pauses would pass on the real clock.
func openDriver(t *testing.T, url string) remote.Store {
	t.Helper()
	u, err := remote.ParseURL(url)
	if err != nil {
		t.Fatal(err)
	}
	store, err := Open(u)
	if err != nil {
		t.Fatal(err)
	}
	return store
}

// fakeS3 has the empty bucket "backups", and checks no signature.
func fakeS3(t *testing.T) http.Handler {
	backend := s3mem.New()
	if err := backend.CreateBucket("backups"); err != nil {
		t.Fatal(err)
	}
	return gofakes3.New(backend).Server()
}

func writeError(w http.ResponseWriter, status int, code, more string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code>%s</Error>", code, more)
}

// runContract gives each part of the contract a prefix of its own in the bucket "backups".
func runContract(t *testing.T, listed int, s3 http.Handler) {
	parts := 0
	storetest.Run(t, listed, func(t *testing.T) storetest.Subject {
		parts++
		server := &faultyhttp.Server{Next: s3, Stored: http.StatusOK}
		store := openDriver(t, fmt.Sprintf("s3://backups/part/%d?endpoint=%s", parts, serve(t, server)))
		return storetest.Subject{Store: store, Fail: server.Fail}
	})
}

func TestContract(t *testing.T) {
	useStaticKeys(t)
	runContract(t, 1005, fakeS3(t))
}

func TestErrorsSayWhatToCheck(t *testing.T) {
	useStaticKeys(t)
	t.Setenv("AWS_SESSION_TOKEN", "made-up-token")
	respond := func(status int, code, more string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { writeError(w, status, code, more) }
	}
	for name, c := range map[string]struct {
		server http.HandlerFunc
		kind   error
		text   string
	}{
		"wrong secret": {respond(403, "SignatureDoesNotMatch", ""), remote.ErrDenied, "check the credentials from AWS_ACCESS_KEY_ID"},
		"wrong bucket": {fakeS3(t).ServeHTTP, remote.ErrNoBucket, `create the bucket "other"`},
		"wrong region": {respond(400, "AuthorizationHeaderMalformed", "<Region>eu-west-1</Region>"), remote.ErrWrongRegion, `to "eu-west-1" instead of "us-east-1"`},
		"redirect": {func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Amz-Bucket-Region", "eu-north-1")
			writeError(w, 301, "PermanentRedirect", "")
		}, remote.ErrWrongRegion, `to "eu-north-1"`},
		"wrong clock": {respond(403, "RequestTimeTooSkewed", ""), remote.ErrDenied, "clock"},
		"quota":       {respond(403, "QuotaExceeded", ""), remote.ErrFull, "QuotaExceeded"},
		"archive":     {respond(403, "InvalidObjectState", ""), remote.ErrArchived, "lifecycle rule"},
		"message with secrets": {
			respond(400, "InvalidToken", "<Message>made-up-token or "+testSecret+"\nis wrong</Message>"), remote.ErrDenied, `[hidden] or [hidden]\nis wrong`,
		},
		"page of a proxy": {func(w http.ResponseWriter, r *http.Request) {
			w.WriteHeader(400)
			fmt.Fprint(w, r.Header)
		}, nil, "rejected the request (HTTP 400)"},
	} {
		store := mustOpen(t, "s3://other?endpoint="+serve(t, c.server))
		_, getErr := store.Get(t.Context(), "id", 0, 1)
		_, listErr := store.List(t.Context(), "", "", 1)
		for _, err := range []error{getErr, listErr, store.Put(t.Context(), "id", strings.NewReader("x"), 1), store.Delete(t.Context(), "id")} {
			if err == nil || c.kind != nil && !errors.Is(err, c.kind) || !strings.Contains(err.Error(), c.text) || strings.Contains(err.Error(), "made-up") {
				t.Errorf("%s: %v; want %q and no secret", name, err, c.text)
			}
		}
	}
}

func TestEachAttemptIsOneRequest(t *testing.T) {
	useStaticKeys(t)
	var requests atomic.Int32
	store := openDriver(t, "s3://backups?endpoint="+serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		writeError(w, 503, "SlowDown", "")
	})))
	if _, err := store.Get(t.Context(), "id", 0, 1); !errors.Is(err, remote.ErrUnavailable) || requests.Load() != 1 {
		t.Errorf("%d requests, %v", requests.Load(), err)
	}
}

func TestUploadThatChangesOnItsWayIsSentAgain(t *testing.T) {
	useStaticKeys(t)
	var requests atomic.Int32
	s3 := fakeS3(t)
	store := mustOpen(t, "s3://backups?endpoint="+serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1) == 1 {
			r.Body = io.NopCloser(strings.NewReader("test"))
		}
		s3.ServeHTTP(w, r)
	})))
	if err := store.Put(t.Context(), "object", remote.Bytes([]byte("text")), 4); err != nil {
		t.Fatal(err)
	}
	if got, err := store.Get(t.Context(), "object", 0, 4); err != nil || string(got) != "text" {
		t.Errorf("the object has %q, %v", got, err)
	}
}

func TestServerThatIgnoresRangesOrOrder(t *testing.T) {
	useStaticKeys(t)
	store := mustOpen(t, "s3://backups?endpoint="+serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("list-type") {
			fmt.Fprint(w, "<ListBucketResult><Contents><Key>b</Key></Contents><Contents><Key>a</Key></Contents></ListBucketResult>")
			return
		}
		w.Header().Set("Last-Modified", "Mon, 02 Jan 2006 15:04:05 GMT")
		fmt.Fprint(w, "the whole object")
	})))
	if got, err := store.Get(t.Context(), "id", 4, 5); err == nil || !strings.Contains(err.Error(), "ignored the requested range") {
		t.Errorf("Get = %q, %v", got, err)
	}
	if got, err := store.List(t.Context(), "", "", 10); err == nil || !strings.Contains(err.Error(), "order") {
		t.Errorf("List = %v, %v", got, err)
	}
}

func TestAResponseThatIsNoListingIsNoEmptyBucket(t *testing.T) {
	useStaticKeys(t)
	for body, isListing := range map[string]bool{
		`<?xml version="1.0"?><ListBucketResult></ListBucketResult>`:     true,
		`<?xml version="1.0"?><Error><Code>InternalError</Code></Error>`: false,
		"<html><body>Try again later</body></html>":                      false,
		"": false,
	} {
		store := openDriver(t, "s3://backups?endpoint="+serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, body) })))
		if got, err := store.List(t.Context(), "", "", 10); isListing && err != nil || !isListing && !errors.Is(err, remote.ErrUnavailable) {
			t.Errorf("%q: List = %v, %v", body, got, err)
		}
	}
}

func TestPutHasTheRegionAndEncryptionOfTheURL(t *testing.T) {
	useStaticKeys(t)
	t.Setenv("AWS_REGION", "us-west-2")
	for parameters, want := range map[string][3]string{
		"":                             {"/us-west-2/s3/", "", ""},
		"&region=eu-west-1&sse=AES256": {"/eu-west-1/s3/", "AES256", ""},
		"&sse=aws:kms&sse-kms-key-id=alias/kafka": {"/us-west-2/s3/", "aws:kms", "alias/kafka"},
	} {
		got := headersOfAPut(t, "s3", parameters)
		if !strings.Contains(got.Get("Authorization"), want[0]) || got.Get("X-Amz-Server-Side-Encryption") != want[1] ||
			got.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id") != want[2] || got.Get("X-Amz-Content-Sha256") != "UNSIGNED-PAYLOAD" {
			t.Errorf("%q: %v", parameters, got)
		}
	}
}

func TestOnlyTheStoreSaysThatAnObjectIsMissing(t *testing.T) {
	useStaticKeys(t)
	for _, body := range []string{"404 page not found\n", "<html><body>Not Found</body></html>", ""} {
		store := openDriver(t, "s3://backups?endpoint="+serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusNotFound)
			fmt.Fprint(w, body)
		})))
		_, getErr := store.Get(t.Context(), "id", 0, 1)
		_, listErr := store.List(t.Context(), "", "", 1)
		for _, err := range []error{getErr, listErr, store.Put(t.Context(), "id", strings.NewReader("x"), 1), store.Delete(t.Context(), "id")} {
			if !errors.Is(err, remote.ErrUnavailable) || !strings.Contains(err.Error(), "HTTP 404") {
				t.Errorf("%q: %v", body, err)
			}
		}
	}
}

func TestAMaintenancePageIsNoDamagedObject(t *testing.T) {
	useStaticKeys(t)
	store := openDriver(t, "s3://backups?endpoint="+serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Last-Modified", "Mon, 02 Jan 2006 15:04:05 GMT")
		fmt.Fprint(w, "<html><body>Back soon</body></html>")
	})))
	if got, err := store.Get(t.Context(), "id", 0, 4); !errors.Is(err, remote.ErrUnavailable) {
		t.Errorf("Get = %q, %v", got, err)
	}
}

func TestErrorsOfOtherStores(t *testing.T) {
	useStaticKeys(t)
	for code, c := range map[string]struct {
		status int
		text   string
	}{
		"ClientDisconnect":        {400, remote.ErrUnavailable.Error()},
		"KMS.ThrottlingException": {400, remote.ErrUnavailable.Error()},
		"NotImplemented":          {501, "remove sse"},
	} {
		store := openDriver(t, "s3://backups?sse=AES256&endpoint="+serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			writeError(w, c.status, code, "")
		})))
		if err := store.Put(t.Context(), "id", strings.NewReader("x"), 1); err == nil || !strings.Contains(err.Error(), c.text) {
			t.Errorf("%s: %v", code, err)
		}
	}
}

// A request would go to AWS, so the test sends none.
func TestErrorsNameAnEndpointThatIsIgnored(t *testing.T) {
	useStaticKeys(t)
	want := func(url, text string) {
		t.Helper()
		err := openDriver(t, url).(*store).explain(t.Context(), "get", "id", io.EOF)
		if _, got, _ := strings.Cut(err.Error(), "ignores "); !strings.HasPrefix(got, text) || text == "" && got != "" {
			t.Errorf("%s: got %v, want %q", url, err, text)
		}
	}
	want("s3://backups", "")
	t.Setenv("AWS_CONFIG_FILE", writeFile(t, t.TempDir(), "config", "[default]\nendpoint_url = https://s3.example.com\n"))
	want("s3://backups", "endpoint_url")
	for _, variable := range []string{"AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3"} {
		t.Setenv(variable, "https://s3.example.com")
		want("s3://backups", variable+":")
	}
	want("s3://backups?endpoint=https://s3.example.com", "")
}
