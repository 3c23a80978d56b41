package console

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// TestReadOnly has a console that may change nothing refuse every change and every form for
// one, and lists offer none.
func TestReadOnly(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	w.topic("orders", 1, 1)
	w.topic("__consumer_offsets", 1, 1)
	w.group("billing", "Classic", "Empty")
	open, closed := w.site(), w.site()
	closed.o.ReadOnly = true
	for _, path := range []string{"/ui/new-topic", "/ui/topics/orders/write", "/ui/group/reset?id=billing", "/ui/new-schema", "/ui/access/acl", "/ui/access/user", "/ui/access/quota"} {
		if rec := get(t, open, path); rec.Code == http.StatusForbidden {
			t.Errorf("%s: %d without console.read.only", path, rec.Code)
		}
		if rec := get(t, closed, path); rec.Code != http.StatusForbidden || !strings.Contains(rec.Body.String(), "console.read.only is set") {
			t.Errorf("%s: %d", path, rec.Code)
		}
	}
	w.asked = nil
	for pattern := range routes {
		path, ok := strings.CutPrefix(strings.ReplaceAll(pattern, "{topic}", "orders"), "POST ")
		if !ok {
			continue
		}
		r := httptest.NewRequest(http.MethodPost, path, strings.NewReader("name=new&id=billing&confirm=orders&count=9&value=x"))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.Host, r.RemoteAddr = "localhost:9644", "127.0.0.1:40000"
		rec := httptest.NewRecorder()
		closed.ServeHTTP(rec, r)
		if rec.Code != http.StatusForbidden {
			t.Errorf("POST %s: %d", path, rec.Code)
		}
	}
	if len(w.asked) > 0 {
		t.Errorf("brokers were asked %v", w.asked)
	}
	for _, path := range []string{"/ui/topics", "/ui/topics/orders", "/ui/topics/orders/partitions"} {
		rec := get(t, closed, path)
		if rec.Code != http.StatusOK {
			t.Errorf("%s: %d", path, rec.Code)
		}
		body := rec.Body.String()
		for _, offer := range []string{`method="post"`, "/ui/new-topic", "/write", "/ui/group/reset"} {
			if strings.Contains(body, offer) {
				t.Errorf("%s has %s", path, offer)
			}
		}
	}
}
