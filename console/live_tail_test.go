package console

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

// Brokers learn of a new or deleted topic one after the other, so a single poll can fail on a healthy cluster.
func TestLiveNamesOnlyFailuresThatLast(t *testing.T) {
	w, now := newWorld(t, 1), time.Now()
	site := w.site()
	site.o.Now = func() time.Time { return now }
	tail, err := newTail(&visit{Request: httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", http.NoBody), site: site, img: w.img})
	if err != nil {
		t.Fatal(err)
	}
	for i, c := range []struct {
		takes        time.Duration
		fails, named bool
	}{
		{pollTime, true, false},
		{pollTime, false, false},
		{pollTime, true, false},
		{pollTime, true, false},
		{pollTime, true, true},
		{pollTime, false, false},
		{brokerTimeout, true, true},
	} {
		tail.poll(metadataPoller, func(v *visit) {
			if now = now.Add(c.takes); c.fails {
				v.notice("poll %d has failed", i)
			}
		})
		if gaps := tail.gaps(); len(gaps) > 0 != c.named {
			t.Errorf("after poll %d: %q", i, gaps)
		}
	}
}
