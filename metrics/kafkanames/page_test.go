package kafkanames

import (
	"compress/gzip"
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/gregor-broker/gregor/broker/lag"
	"github.com/gregor-broker/gregor/coordinator/group"
)

func TestPageIsPrometheusText(t *testing.T) {
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil)
	r.Header.Set("Accept-Encoding", "deflate, gzip;q=0.5")
	groups := []group.Progress{
		{Group: "a\"} 1\n\\\xff", Committed: map[string]map[int32]int64{"t": {0: 3, 1: 4}}},
		{Group: "b", Committed: map[string]map[int32]int64{"t": {0: 5}}},
	}
	New(Source{Now: time.Now}).serve(w, r, func(out *series) {
		for _, topic := range []string{"t", "u"} {
			out.gauge("first", "A \\ and a\nline.", 1, []string{"topic"}, topic)
			out.counter("second_total", "Second.", 2, []string{"topic"}, topic)
		}
		groupSeries(out, groupSet{held: groups, bounds: lag.Bounds{lag.EndOf("t", 0): {End: 10}}}, time.Now())
	})
	body, err := gzip.NewReader(w.Body)
	if err != nil {
		t.Fatal(err)
	}
	parser := expfmt.NewTextParser(model.LegacyValidation)
	families, err := parser.TextToMetricFamilies(body)
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]int{
		"first": 2, "second_total": 2, "kafka_consumergroup_current_offset": 3, "kafka_consumergroup_lag": 2, "kafka_consumergroup_lag_sum": 1,
	} {
		if got := len(families[name].GetMetric()); got != want {
			t.Errorf("%s has %d series, want %d", name, got, want)
		}
	}
	if got := families["kafka_consumergroup_members"].GetMetric()[0].GetLabel()[0].GetValue(); got != "a\"} 1\n\\\uFFFD" {
		t.Errorf("the group is called %q", got)
	}
}

type byteCounter int

func (c *byteCounter) Write(p []byte) (int, error) {
	*c += byteCounter(len(p))
	return len(p), nil
}

func TestGroupSeriesAreNotHeldInMemory(t *testing.T) {
	committed, bounds := map[string]map[int32]int64{"orders": {}}, lag.Bounds{}
	for p := range int32(200) {
		committed["orders"][p], bounds[lag.EndOf("orders", p)] = 1, lag.Unread{End: 1}
	}
	for _, n := range []int{50, 500} {
		groups := make([]group.Progress, n)
		for i := range groups {
			groups[i] = group.Progress{Group: fmt.Sprint("group-", i), Committed: committed}
		}
		var written byteCounter
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		groupSeries(&series{page: newPage(&written)}, groupSet{held: groups, bounds: bounds}, time.Now())
		runtime.ReadMemStats(&after)
		if took := after.TotalAlloc - before.TotalAlloc; took > uint64(written)/5 {
			t.Errorf("%d groups: %d bytes allocated for a page of %d", n, took, written)
		}
	}
}

func TestOverlappingScrapesWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, proceed := New(Source{Now: time.Now}), make(chan struct{})
		var begun atomic.Int32
		var scrapes sync.WaitGroup
		for range 10 {
			scrapes.Go(func() {
				c.serve(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil), func(*series) { begun.Add(1); <-proceed })
			})
		}
		if synctest.Wait(); begun.Load() != scrapesAtOnce {
			t.Errorf("%d scrapes at once", begun.Load())
		}
		close(proceed)
		if scrapes.Wait(); begun.Load() != 10 {
			t.Errorf("%d of 10 scrapes were served", begun.Load())
		}
	})
}
