package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/secure"
)

const defaultHTTPPort = "9644"

// WebTarget says which cluster a command is for.
type WebTarget struct {
	// Properties are those of a Kafka client, with bootstrap.servers.
	Properties Properties
	Source     ServersSource
	Command    WebCommand
	// LocalHTTPAddress is the default http.address on this machine.
	LocalHTTPAddress string
	// HTTPAddress is the http.address that the user has named, if any.
	HTTPAddress string
}

// OpenWeb returns a client for a cluster's administrative routes. It gathers the facts for routeFacts.choose, and sends no password over HTTP.
func (s *Session) OpenWeb(ctx context.Context, target WebTarget) (*Web, error) {
	props, err := s.resolve(target.Properties)
	if err != nil {
		return nil, err
	}
	if props, err = s.withLogin(props); err != nil {
		return nil, err
	}
	facts := routeFacts{command: target.Command, source: target.Source, typedHTTP: target.HTTPAddress != "", kafkaOnlyLogin: logsInOnlyOverKafka(props)}
	var port *Web
	if facts.typedHTTP {
		port, err = s.namedWeb(ctx, target.HTTPAddress, props, "")
	} else {
		port, err = NewWeb(target.LocalHTTPAddress, nil)
	}
	if err != nil {
		return nil, err
	}
	servers, named := &bootstrap{session: s, props: props}, props["bootstrap.servers"]
	if facts.serversMatter() {
		if facts.servers = servers.ask(ctx); facts.serversRespond() {
			defer servers.conn.Close()
		}
	}
	var portCluster string
	if facts.portMatters() {
		facts.port, portCluster = servers.compare(ctx, port)
	}
	switch facts.choose() {
	case toTypedHTTP:
		if servers.err != nil && named != "" {
			fmt.Fprintf(s.Err, "warning: cannot ask %s whether %s belongs to its cluster; -b \"\" skips this check\n", named, port.Host())
		}
		port.clusterID = servers.clusterID
		return port, nil
	case toLocalHTTP:
		if servers.err != nil && facts.source != DefaultServers {
			fmt.Fprintf(s.Err, "warning: using the node at %s, because the bootstrap servers cannot be used: %q\n", port.Host(), servers.err)
		}
		if facts.portIsOtherCluster() {
			fmt.Fprintf(s.Err, "warning: using the node at %s, although the environment names another cluster; -b %s chooses that cluster\n", port.Host(), named)
		}
		return s.guessedWeb(ctx, target.LocalHTTPAddress, props, portCluster)
	case toServers:
		return s.serversWeb(ctx, servers)
	case failAmbiguous:
		return nil, facts.ambiguity(named, port.Host(), portCluster)
	}
	s.warnOfPlaceholders(props)
	return nil, servers.err
}

func (f routeFacts) ambiguity(servers, port, portCluster string) error {
	why := "may belong to different clusters"
	switch f.port {
	case portSilent:
		why += " (the latter is starting or does not respond, so you can also try again)"
	case foreignCluster:
		why = fmt.Sprintf("are in different clusters (the latter belongs to the cluster %s)", portCluster)
	case copiedCluster:
		why = "are in different clusters with the same id, such as a drill and its origin"
	}
	if f.command == BrokerCommand {
		return fmt.Errorf("%s and %s %s; name the cluster with only -b", servers, port, why)
	}
	return fmt.Errorf(`%s and %s %s; choose one with only -b %[1]s, or with --http %[2]s -b ""`, servers, port, why)
}

// bootstrap is the result of asking the bootstrap servers: either conn and clusterID, or err.
type bootstrap struct {
	session   *Session
	props     Properties
	kafka     *kafkaTransport
	conn      *brokerConn
	clusterID string
	err       error
}

func (b *bootstrap) ask(ctx context.Context) serversState {
	ctx, cancel := withHalfTheTime(ctx)
	defer cancel()
	if b.kafka, b.err = b.session.newKafkaTransport(b.props); b.err == nil {
		b.conn, b.err = b.kafka.connect(ctx, func(*brokerConn) error { return nil })
	}
	switch {
	case errors.Is(b.err, errNotGregor):
		return serversNotGregor
	case b.err != nil:
		return serversUnknown
	}
	if b.clusterID = b.conn.cluster.ClusterID; b.conn.servesCalls {
		return serversWithCalls
	}
	return serversWithoutCalls
}

func (b *bootstrap) web() *Web {
	return &Web{base: &url.URL{Scheme: schemeFor(b.props), Host: b.conn.address}, transport: b.kafka, clusterID: b.clusterID}
}

// OpenWebOverKafka returns a Web that sends its requests, one at a time, over one Kafka connection, which the caller must close.
// It returns errors.ErrUnsupported for Apache Kafka and for release 0.4. COMPAT(0.4)
func (s *Session) OpenWebOverKafka(ctx context.Context, props Properties) (*Web, net.Conn, error) {
	props, err := s.resolve(props)
	if err != nil {
		return nil, nil, err
	}
	if props, err = s.withLogin(props); err != nil {
		return nil, nil, err
	}
	servers := &bootstrap{session: s, props: props}
	switch servers.ask(ctx) {
	case serversUnknown:
		return nil, nil, servers.err
	case serversWithCalls:
		w := servers.web()
		w.transport = servers.conn
		return w, servers.conn, nil
	case serversWithoutCalls:
		servers.conn.Close()
	}
	return nil, nil, errors.ErrUnsupported
}

// withHalfTheTime leaves time for other routes, because a firewall may drop the packets of this one.
func withHalfTheTime(ctx context.Context) (context.Context, context.CancelFunc) {
	if deadline, ok := ctx.Deadline(); ok {
		return context.WithTimeout(ctx, time.Until(deadline)/2)
	}
	return context.WithCancel(ctx)
}

// serversWeb uses the Kafka connection, or the HTTP port of a broker of release 0.4. COMPAT(0.4)
func (s *Session) serversWeb(ctx context.Context, b *bootstrap) (*Web, error) {
	if b.conn.servesCalls {
		return b.web(), nil
	}
	host, _, _ := net.SplitHostPort(b.conn.address) // the address has been dialled
	w, httpErr := s.guessedWeb(ctx, net.JoinHostPort(host, cmp.Or(b.conn.httpPort(ctx), defaultHTTPPort)), b.props, b.clusterID)
	if httpErr == nil {
		return w, nil
	}
	upgraded, err := b.kafka.connect(ctx, servesCallsOf(b.clusterID))
	if err != nil {
		return nil, fmt.Errorf("the broker at %s runs an older release, which takes this command only over HTTP: %s. "+
			"Name its http.address with --http http://HOST:PORT, if the way there needs no TLS", b.conn.address, httpErr.Error())
	}
	upgraded.Close()
	return b.web(), nil
}

// logsInOnlyOverKafka says that the credentials are not a user's password, but a certificate or a token.
func logsInOnlyOverKafka(props Properties) bool {
	if secure.UsesTokens(props) { // the HTTP port accepts the tokens of only some listeners
		return true
	}
	if props["sasl.jaas.config"] == "" {
		return schemeFor(props) == "https" && props["ssl.keystore.location"]+props["ssl.keystore.key"] != ""
	}
	entry, err := auth.ParseLoginEntry(props["sasl.jaas.config"])
	return err == nil && (entry.Option("password") == "" || strings.EqualFold(entry.Option("tokenauth"), "true"))
}

func schemeFor(props Properties) string {
	if strings.HasSuffix(strings.ToUpper(strings.TrimSpace(props["security.protocol"])), "SSL") {
		return "https"
	}
	return "http"
}

// namedWeb gives an address without a scheme the encryption of the properties. Only a loopback address may do without, because
// it is usually a tunnel or a name that the certificate lacks.
func (s *Session) namedWeb(ctx context.Context, address string, props Properties, clusterID string) (*Web, error) {
	w, err := NewWeb(address, props)
	if err != nil {
		return nil, fmt.Errorf("--http or --config: %w", err)
	}
	if !strings.Contains(address, "://") && schemeFor(props) == "https" {
		secured, err := NewWeb("https://"+address, props)
		if err != nil {
			return nil, fmt.Errorf("--config: %w", err)
		}
		switch _, err := secured.identify(ctx); {
		case err == nil:
			w = secured
		case w.Exposed():
			return nil, fmt.Errorf("security.protocol asks for TLS, but HTTPS to %s fails: %s. Set http.tls.required=true on the broker, "+
				"leave --http out if the broker runs release 0.5 or later, or do without TLS with --http http://%[1]s", address, err.Error())
		default:
			if _, err := w.identify(ctx); err == nil { // otherwise the caller reports that nothing responds
				fmt.Fprintf(s.Err, "warning: HTTPS to %s fails; using HTTP, because the address is on this machine\n", address)
			}
		}
	}
	w.clusterID = clusterID
	return w, nil
}

// guessedWeb is for an address that the user has not named.
func (s *Session) guessedWeb(ctx context.Context, address string, props Properties, clusterID string) (*Web, error) {
	ctx, cancel := withHalfTheTime(ctx)
	defer cancel()
	w, err := s.namedWeb(ctx, address, props, clusterID)
	if err != nil {
		return nil, err
	}
	if w.LogsIn() && w.Exposed() {
		return nil, fmt.Errorf("your password would go to %s in clear", address)
	}
	w.guessed = true
	if err := w.checkCluster(ctx); err != nil {
		return nil, fmt.Errorf("%s: %w", w.base, err)
	}
	return w, nil
}

// httpPort is the port of the broker's http.address. It is the default if the client may not ask, and empty if the broker does not tell.
func (c *brokerConn) httpPort(ctx context.Context) string {
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, b := range c.cluster.Brokers { // a broker describes only itself
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: strconv.Itoa(int(b.NodeID)), ConfigNames: []string{"http.address"},
		})
	}
	if resp, err := req.RequestWith(ctx, c); err == nil {
		if len(resp.Resources) > 0 && resp.Resources[0].ErrorCode == kerr.ClusterAuthorizationFailed.Code {
			return defaultHTTPPort
		}
		described := func(r kmsg.DescribeConfigsResponseResource) bool {
			return len(r.Configs) > 0 && r.Configs[0].Value != nil
		}
		if i := slices.IndexFunc(resp.Resources, described); i >= 0 {
			if _, port, err := net.SplitHostPort(*resp.Resources[i].Configs[0].Value); err == nil {
				return port
			}
		}
	}
	return ""
}

// checkCluster comes before each HTTP request: a broker of release 0.4 ignores the request's cluster id, and no other cluster
// should see the password. A named address need not identify itself, because a proxy may pass on only some routes. COMPAT(0.4)
func (w *Web) checkCluster(ctx context.Context) error {
	if w.OverKafka() || w.clusterID == "" {
		return nil
	}
	switch id, err := w.identify(ctx); {
	case errors.Is(err, ErrNotSent):
		return err
	case err != nil:
		return fmt.Errorf("%w: %w", ErrNotSent, err)
	case id.clusterID == "" && w.guessed:
		return fmt.Errorf("%w: the server does not tell its cluster id", ErrNotSent)
	case id.clusterID != "" && w.clusterID != "" && id.clusterID != w.clusterID:
		return otherCluster(w.Host(), id.clusterID, w.clusterID)
	}
	return nil
}

func otherCluster(address, found, wanted string) error {
	return &WebError{http.StatusMisdirectedRequest, fmt.Sprintf("%s belongs to the cluster %s, but the bootstrap servers belong to %s", address, found, wanted)}
}
