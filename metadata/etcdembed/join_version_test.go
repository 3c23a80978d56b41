package etcdembed

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestAJoinWaitsForTheClusterVersion(t *testing.T) {
	for version, want := range map[string]bool{"not_decided": false, "3.6.0": true} {
		member := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body := `[{"peerURLs":["http://new:1"]}]`
			if r.URL.Path == "/version" {
				body = `{"etcdcluster":"` + version + `"}`
			}
			_, _ = io.WriteString(w, body)
		}))
		// listed also holds for a member that does not respond in time, as on a starved machine.
		got := true
		for try := 0; try < 10 && got; try++ {
			got = listed(t.Context(), &Options{}, remoteMember{PeerURLs: []string{member.URL}}, "new:1")
		}
		if member.Close(); got != want {
			t.Errorf("cluster version %s: can be joined: %t", version, got)
		}
	}
}
