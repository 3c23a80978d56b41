package node

import (
	"context"
	"errors"
	"net"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node/internal/adminhttp"
	"github.com/gregor-broker/gregor/node/internal/metrics"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/web/console"
)

// routeHTTP serves metrics, pages and checks, once the parts behind them are there.
func (n *Node) routeHTTP(o Options, server *broker.Metrics) {
	if n.admin == nil {
		return
	}
	cluster := &metrics.Cluster{
		Image: n.controller.Image, Partitions: n.partitionStats, Dirs: n.logs.Dirs,
		Cleaner: n.logs.CleanerStats, Now: o.Now, UncleanElections: n.controller.UncleanElections,
		StoreFull: n.controller.StoreFull, Isolated: n.controller.Isolated, IncompleteElections: n.controller.IncompleteElections,
	}
	if store, ok := n.store.(interface{ Space() metadata.Space }); ok {
		cluster.Space = store.Space
	}
	parts := []prometheus.Collector{server, cluster, n.security.watcher}
	if n.quorum.broker {
		cluster.Throttles, cluster.Moves, cluster.Degraded = n.partitions.Throttles, n.partitions.Moves, n.partitions.DegradedReplicas
		parts = append(parts, &metrics.Coordinators{
			Groups: n.groups, GroupEvents: &n.groupEvents, Transactions: n.txns, TxnEvents: &n.txnEvents, Shares: n.shares, DeadLetters: n.deadLetters, Schemas: n.schemas, SchemaServer: n.registry,
			Markers: n.markers.Pending, Repaired: n.reconciler.Repaired, Verifications: &n.verifications, HandedOn: &n.handedOn, Producers: n.partitions.ProducerStats,
			MaxTimeout: o.Config.Duration("transaction.max.timeout.ms"), Now: o.Now,
		}, metrics.Follow{Image: n.controller.Image, Figures: n.follow.Figures, Copied: n.partitions.SourceStats}, metrics.Tier{Reader: n.tier.reader, Image: n.image, Copier: n.tier.copier})
	}
	if n.monitor != nil {
		parts = append(parts, metrics.FailureDetector{Of: n.monitor})
	}
	parts = append(parts, n.balancerMetrics())
	if n.backup != nil {
		parts = append(parts, metrics.Backup{Image: n.image, Now: o.Now, Hold: n.partitions.LastHold, Damaged: n.backup.DamagedPartitions, Started: o.Now()})
	}
	if n.access != nil {
		parts = append(parts, metrics.Authorizer{Of: n.access})
	}
	more := map[string]http.Handler{"GET /prestop": &adminhttp.PreStop{StillNeeded: n.stillNeeded}, "GET /duties": adminhttp.Duties(n.duties)}
	if n.telemetry != nil {
		parts = append(parts, n.telemetry)
	}
	if n.clientMetrics != nil {
		more["GET /metrics/clients"] = clientMetricsPage(n.clientMetrics)
	}
	if n.faults != nil {
		more["/test/"] = n.testAPI().Handler()
	}
	var pages *console.Site
	if n.quorum.broker {
		pages = n.console(&o)
		more["/ui"], more["/ui/"] = pages, pages
		more["GET /{$}"] = http.RedirectHandler("/ui/", http.StatusFound) // who types only the address
		more["GET /metrics/kafka"] = n.kafkaMetrics(&o, server)
		more["/tier/"] = adminhttp.Tier{Gate: n.gate, Service: n.backup, Log: n.log}.Handler()
		more["/follow"] = n.followAPI(n.follow).Handler()
		more["/follow/"] = more["/follow"]
		more["/balance"] = n.balanceAPI().Handler()
		more["/balance/"] = more["/balance"]
	}
	n.protectRoutes(o.Config, more)
	n.admin.Route(metrics.Handler(o.Version, parts...), more, []adminhttp.Check{
		{Name: "metadata", OK: n.registered},
		{Name: "metadata space", OK: n.metadataSpace},
		{Name: "logs", OK: n.logDirsReady},
		{Name: "topics", OK: n.firstTopics.check},
		{Name: "replicas", OK: n.caughtUp(o.Now)},
		{Name: "partitions", OK: func() error { return allRestored(n.controller.Image()) }},
	})
	if pages != nil {
		n.admin.OnShutdown(pages.Stop)
	}
}

const (
	httpTLSRequired      = "http.tls.required"
	metricsLoginRequired = "http.metrics.login.required"
)

// protectRoutes adds what the configuration requires to the routes that name topics and groups, or take passwords.
func (n *Node) protectRoutes(v *config.Values, routes map[string]http.Handler) {
	takePasswords := []string{"/ui", "/ui/", "/follow", "/follow/", "/balance", "/balance/", "/test/", "/tier/"}
	for _, path := range []string{"GET /metrics/kafka", "GET /metrics/clients"} {
		if routes[path] != nil && v.Bool(metricsLoginRequired) {
			guard := adminhttp.ClusterGuard{Gate: n.gate, Action: auth.ReadProtectedMetrics, Request: "Metrics", Operation: metadata.ACLDescribe}
			routes[path], takePasswords = guard.Protect(routes[path]), append(takePasswords, path)
		}
	}
	for _, path := range takePasswords {
		if routes[path] != nil && v.Bool(httpTLSRequired) {
			routes[path] = adminhttp.RequireTLS(routes[path])
		}
	}
}

// partitionStats counts the partitions, of which only a broker has any.
func (n *Node) partitionStats() replication.Stats {
	if n.partitions == nil {
		return replication.Stats{}
	}
	return n.partitions.Stats()
}

// openHTTP answers health checks from the beginning of a start. A node may wait long for a
// majority or for recovery, and a liveness probe must not kill it meanwhile.
func (n *Node) openHTTP(ctx context.Context, v *config.Values) error {
	address := v.String("http.address")
	if address == "" {
		return nil
	}
	serve := (*http.Server).Serve
	if v.Bool(httpTLSRequired) && n.quorum.broker { // A node that is only a controller has no route that takes a password.
		if !n.gate.ServesHTTPS() {
			return at(v, httpTLSRequired, errors.New("needs a listener for clients with SSL or SASL_SSL, whose certificate it serves"))
		}
		serve = func(s *http.Server, l net.Listener) error { return n.gate.Serve(s, l, nil) } // probes need no TLS
	}
	l, err := adminhttp.Bind(ctx, n.listenHTTP, address, v.IsSet("http.address"), n.log)
	if err != nil {
		return at(v, "http.address", err)
	}
	starting := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, errStarting.Error(), http.StatusServiceUnavailable)
	})
	n.admin = adminhttp.ServeWith(l, serve, starting, map[string]http.Handler{"/": starting}, []adminhttp.Check{{Name: "start", OK: func() error { return errStarting }}})
	n.onShutdown(closeHTTP, "http", n.admin.Close)
	return nil
}

var errStarting = errors.New("the node is starting; its log says what it waits for")
