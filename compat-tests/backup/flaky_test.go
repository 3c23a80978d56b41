package backup

import (
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

// flakyS3 is an S3 server in memory that takes 50 ms for each request, and fails 2 % of the requests. Half of the failures are a 503.
// In the other half the server carries the request out, and closes the connection without a response.
type flakyS3 struct {
	next               http.Handler
	requests, failures atomic.Int64
}

// startFlakyS3 starts the server on loopback, and returns the URL of a bucket for the shell.
func startFlakyS3(t *testing.T) string {
	t.Helper()
	backend := s3mem.New()
	must(t, backend.CreateBucket("backups"))
	store := &flakyS3{next: gofakes3.New(backend).Server()}
	server := httptest.NewServer(store)
	t.Cleanup(func() {
		server.Close()
		t.Logf("RESULT: the store failed %d of %d requests", store.failures.Load(), store.requests.Load())
	})
	return "'s3://backups/kafka?endpoint=" + server.URL + "'"
}

func (s *flakyS3) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.requests.Add(1)
	time.Sleep(50 * time.Millisecond)
	switch rand.N(100) {
	case 0:
		s.failures.Add(1)
		w.WriteHeader(http.StatusServiceUnavailable)
		io.WriteString(w, "<Error><Code>SlowDown</Code></Error>")
	case 1:
		s.failures.Add(1)
		s.next.ServeHTTP(httptest.NewRecorder(), r)
		panic(http.ErrAbortHandler)
	default:
		s.next.ServeHTTP(w, r)
	}
}
