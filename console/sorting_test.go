package console

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/gregor-broker/gregor/admin/records"
)

func TestListsSortAcrossTheirPages(t *testing.T) {
	w := newWorld(t, 1)
	for i := range 2 * pageSize {
		w.topic(fmt.Sprintf("t%03d", i), 1, 1)
	}
	w.topic("wide", 7, 1)
	s := w.site()
	shows(t, s, "/ui/topics?q=t&from=50", `aria-sort="ascending"><a href="/ui/topics?q=t&amp;sort=-name"`, `href="/ui/topics?q=t&amp;sort=partitions"`, ">t050<")
	shows(t, s, "/ui/topics?sort=partitions", `name="sort" value="partitions"`, `aria-sort="descending"`, ">wide<", ">t000<", "from=50&amp;sort=partitions")
	shows(t, s, "/ui/topics?sort=-name", ">wide<", ">t099<")
	shows(t, s, "/ui/topics?sort=nonsense", ">t000<", ">t001<")
}

func TestOnlyASortedColumnIsLookedUpForAllRows(t *testing.T) {
	for _, c := range []struct {
		sort                           string
		rows, lookedUp, first, notices int
	}{{"", 80, pageSize, 0, 0}, {"lag", 80, 80, 79, 0}, {"-lag", 80, 80, 0, 0}, {"lag", 101, pageSize, 0, 1}} {
		v, lookedUp := &visit{Request: httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/?sort="+c.sort, nil)}, 0
		fill := func(rows []int) {
			for i := range rows {
				rows[i] = i
				lookedUp++
			}
		}
		keys := []sortKey[int]{descending("lag", func(n int) int { return n })}
		page, _ := sortedPage(v, "from", records.Whole(make([]int, c.rows)), keys, lookup[int]{fill, []string{"lag"}, 100})
		if lookedUp != c.lookedUp || page[0] != c.first || len(v.notices) != c.notices {
			t.Errorf("%+v: %d rows were looked up, the first is %d, and the notices are %q", c, lookedUp, page[0], v.notices)
		}
	}
}
