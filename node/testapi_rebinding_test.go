package node_test

import (
	"net/http/httptest"
	"testing"

	"github.com/gregor-broker/gregor/internal/tests/clustertest"
)

func TestUnsecuredTestRoutesRejectDNSRebinding(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1, Settings: []string{"testing.enable=true"}}, func(t *testing.T, c *clustertest.Cluster) {
		for _, tc := range []struct {
			site    string
			browser bool
			want    int
		}{{"http://other.example:9644", true, 403}, {"http://other.example:9644", false, 204}, {"http://localhost:9644", true, 204}} {
			request, response := httptest.NewRequest("POST", tc.site+"/test/reset", nil), httptest.NewRecorder()
			if tc.browser {
				request.Header.Set("Origin", tc.site)
			}
			c.Node(1).Parts().Admin.ServeHTTP(response, request)
			if response.Code != tc.want {
				t.Errorf("%+v: %d", tc, response.Code)
			}
		}
	})
}
