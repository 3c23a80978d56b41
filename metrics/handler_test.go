package metrics

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

func TestScrapeRunsOneCollectorAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		page, response, began := Handler("test", secondLong{}, secondLong{}, secondLong{}), httptest.NewRecorder(), time.Now()
		page.ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil))
		if took := time.Since(began); response.Code != http.StatusOK || took != 3*time.Second {
			t.Errorf("status %d after %v, want 200 after 3s", response.Code, took)
		}
	})
}

// secondLong is a collector that takes a second of simulated time.
type secondLong struct{}

func (secondLong) Describe(chan<- *prometheus.Desc) {}

func (secondLong) Collect(chan<- prometheus.Metric) { time.Sleep(time.Second) }
