package tooling

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync/atomic"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/orders"
	"github.com/gregor-broker/gregor/bench/suite"
)

// schemaList counts the requests of `gregor schema list`. Each one is a round trip, which costs more than the command's CPU time.
func schemaList(b *suite.Bench, sh shell, registry string) error {
	subjects := 3 * b.Groups
	b.Logf("scenario 43.2: schema list of %d subjects", subjects)
	for _, subject := range brokers.Numbered("listed-", subjects) {
		if _, err := orders.RegisterSchema(registry, subject, orders.Avro); err != nil {
			return err
		}
	}
	var requests atomic.Int64
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: registry})
	counting := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		proxy.ServeHTTP(w, r)
	}))
	defer counting.Close()
	if _, err := sh.cpu(fmt.Sprintf(`test "$("$GREGOR" -b $BROKER schema list --registry %s | grep -c listed-)" = %d`, counting.URL, subjects)); err != nil {
		return err
	}
	b.Report.LimitAim(fmt.Sprintf("requests of schema list with %d subjects", subjects), float64(requests.Load()), 4)
	return nil
}
