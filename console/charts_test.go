package console

import (
	"strings"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/console/curves"
)

func TestCharts(t *testing.T) {
	w := newWorld(t, 2)
	w.topic("orders", 1, 1)
	w.topic("__consumer_offsets", 1, 1)
	w.group("billing", "Classic", "Stable")
	s, now := w.site(), time.Unix(1e9, 0)
	s.o.Now = func() time.Time { return now }
	for _, total := range []int64{0, 0, 400, 600} {
		now = now.Add(curves.Step)
		w.curves.Record(now, map[curves.Key]int64{
			{Measure: curves.RecordsIn, Topic: "orders"}:             total,
			{Measure: curves.Lag, Topic: "orders", Group: "billing"}: 5,
			{Measure: curves.Lag, Topic: "secret", Group: "billing"}: 100,
		})
	}
	// Both brokers answer the same, so all is doubled.
	shows(t, s, "/ui/topics", "Up to 80/s in the last 30 s", `d="M0 30L90 0L180 15"`, "40/s")
	shows(t, s, "/ui/topics/orders/partitions", "Records written", "40/s", "0 B/s")
	shows(t, s, "/ui/groups", "Up to 210 in")
	shows(t, s, "/ui/topics/orders/groups", "Up to 10 in")
	w.hidden = "secret"
	shows(t, s, "/ui/groups", "Up to 10 in")
	w.silent = 1
	if strings.Contains(get(t, s, "/ui/topics").Body.String(), "Up to") {
		t.Error("a curve is shown without the part of a broker")
	}
}
