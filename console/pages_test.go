package console

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func TestOverview(t *testing.T) {
	w := newWorld(t, 3)
	w.topic("orders", 4, 3)
	shows(t, w.site(), "/ui/", "All is well", "3 <small>of 3", "75%")
	w.stop(2)
	shows(t, w.site(), "/ui/", "4 partitions are unhealthy", "Down", "orders</a>-0", "Under-replicated")
	shows(t, w.site(), "/ui/partitions", "orders</a>-3")
	w.stop(0)
	w.stop(1)
	shows(t, w.site(), "/ui/partitions", "No leader")
}

func TestTopics(t *testing.T) {
	w := newWorld(t, 2)
	w.topic("orders", 2, 2)
	w.topic("payments", 1, 1)
	w.topic("__consumer_offsets", 1, 1)
	w.group("billing", "Classic", "Stable")
	s := w.site()
	shows(t, s, "/ui/topics", "Internal topics (1)", "orders", "In sync", "200", "4.1 kB", "delete", "payments")
	shows(t, s, "/ui/topics?internal=1", "__consumer_offsets")
	shows(t, s, "/ui/topics?q=PAY", "payments")
	if body := get(t, s, "/ui/topics?q=PAY").Body.String(); strings.Contains(body, "orders") {
		t.Error("the search shows what does not match")
	}
	shows(t, s, "/ui/topics/orders/partitions", "First offset", ">10<", ">110<", ">100<")
	shows(t, s, "/ui/topics/orders/groups", "billing", ">50<")
	shows(t, s, "/ui/topics/payments/groups", "No group has committed")
	w.hidden = "payments"
	if rec := get(t, s, "/ui/topics/payments"); rec.Code != http.StatusNotFound {
		t.Errorf("a topic that the viewer may not see: %d", rec.Code)
	}
	if body := get(t, s, "/ui/topics").Body.String(); strings.Contains(body, "payments") {
		t.Error("a topic that the viewer may not see is in the list")
	}
}

// TestSilentBroker has a page show what the others answered, and say what is missing.
func TestSilentBroker(t *testing.T) {
	w := newWorld(t, 2)
	w.topic("__consumer_offsets", 2, 1)
	w.group("first", "Consumer", "Stable")
	w.group("second", "Consumer", "Stable")
	w.silent = 1
	shows(t, w.site(), "/ui/groups", "Broker 1 did not respond: it took too long", "first")
}

// TestHostileNames has pages show as text what users wrote.
func TestHostileNames(t *testing.T) {
	w := newWorld(t, 1)
	w.topic("__consumer_offsets", 1, 1)
	const name = `"><script>alert('x')</script>&/../?a=b#c`
	w.group(name, "Consumer", "Stable")
	for _, path := range []string{"/ui/groups", "/ui/", "/ui/groups?q=%22%3E%3Cscript%3E", "/ui/topics?q=%22%3E%3Cscript%3E"} {
		rec := get(t, w.site(), path)
		if body := rec.Body.String(); strings.Contains(body, "<script>") || strings.Contains(body, `=""><`) || rec.Code != http.StatusOK {
			t.Errorf("%s: status %d\n%s", path, rec.Code, body)
		}
	}
	shows(t, w.site(), "/ui/groups", `href="/ui/group?id=%22%3e%3cscript%3ealert%28%27x%27%29%3c%2fscript%3e%26%2f..%2f%3fa%3db%23c"`)
}

func TestHeadersAndAssets(t *testing.T) {
	s := newWorld(t, 1).site()
	rec := get(t, s, "/ui/")
	if policy := rec.Header().Get("Content-Security-Policy"); !strings.Contains(policy, "default-src 'none'") || strings.Contains(policy, "unsafe") {
		t.Errorf("content policy %q", policy)
	}
	for name := range assetVersions() {
		if body := rec.Body.String(); strings.HasPrefix(name, "console") && !strings.Contains(body, assetURL(name)) {
			t.Errorf("the page does not use %s", name)
		}
		if got := get(t, s, assetURL(name)); got.Code != http.StatusOK || !strings.Contains(got.Header().Get("Cache-Control"), "immutable") {
			t.Errorf("%s: %d, %v", name, got.Code, got.Header())
		}
	}
	if got := get(t, s, "/ui/assets/..%2fsite.go"); got.Code != http.StatusNotFound {
		t.Errorf("a file outside: %d", got.Code)
	}
	if got := get(t, s, "/ui/nothing"); got.Code != http.StatusNotFound {
		t.Errorf("an unknown page: %d", got.Code)
	}
}

// large is a cluster with 10,000 topics and as many groups.
func large(tb testing.TB) *world {
	w := newWorld(tb, 3)
	const n = 10_000
	w.topic("__consumer_offsets", 50, 3)
	w.topic("orders", 12, 3)
	for i := range n {
		w.topic(fmt.Sprintf("topic-%05d", i), 3, 3)
		w.group(fmt.Sprintf("group-%05d", i), "Consumer", "Stable")
	}
	return w
}

var largePages = []string{"/ui/", "/ui/topics", "/ui/topics?q=99&from=50", "/ui/topics?sort=size", "/ui/topics/orders/partitions", "/ui/topics/orders/groups", "/ui/groups", "/ui/groups?q=9&kind=consumer", "/ui/brokers", "/ui/partitions", "/ui/live", "/ui/topics/topic-00042"}

// mostBytes is what a page may have.
const mostBytes = 100_000

func TestLargeClusterHasSmallPages(t *testing.T) {
	testutil.OnlyInFull(t, "computes with large data")
	s := large(t).site()
	for _, path := range largePages {
		began := time.Now()
		rec := get(t, s, path)
		if n := rec.Body.Len(); rec.Code != http.StatusOK || n > mostBytes {
			t.Errorf("%s: status %d, %d bytes", path, rec.Code, n)
		}
		t.Logf("%s: %d bytes in %v", path, rec.Body.Len(), time.Since(began))
	}
}

func BenchmarkLargeCluster(b *testing.B) {
	s := large(b).site()
	for _, path := range largePages {
		b.Run(path, func(b *testing.B) {
			for b.Loop() {
				get(b, s, path)
			}
		})
	}
}
