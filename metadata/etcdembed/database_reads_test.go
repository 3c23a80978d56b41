package etcdembed

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestAStoppedMemberRejectsReadsOfItsDatabase(t *testing.T) {
	t.Parallel()
	member := openMembers(t, 1, 10*time.Millisecond, 50*time.Millisecond)[0]
	expect := func(status int) {
		t.Helper()
		for _, path := range []string{"/version", "/members/hashkv"} {
			response := httptest.NewRecorder()
			member.served.serveHTTP(response, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, strings.NewReader("{}")))
			if response.Code != status {
				t.Errorf("%s: status %d, want %d: %s", path, response.Code, status, response.Body)
			}
		}
	}
	expect(http.StatusOK)
	member.server.Server.HardStop()
	expect(http.StatusServiceUnavailable)
}
