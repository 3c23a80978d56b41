package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/internal/admincall"
)

const defaultHTTPPort = "9644"

// WebTarget says which cluster a command is for.
type WebTarget struct {
	// Properties are those of a Kafka client, with bootstrap.servers.
	Properties Properties
	// DefaultServers says that the user has not named the bootstrap servers.
	DefaultServers bool
	// LocalHTTPAddress is the http.address on this machine that a command line without an address means if gregor responds there.
	LocalHTTPAddress string
	// HTTPAddress is the http.address that the user has named, if any.
	HTTPAddress string
}

// OpenWeb returns a client for a cluster's administrative routes. It chooses one route before any request is sent: the named HTTP address,
// or else the local one, or else the bootstrap servers. It fails if the HTTP address and the servers may belong to different clusters.
func (s *Session) OpenWeb(ctx context.Context, target WebTarget) (*Web, error) {
	props, err := s.resolve(target.Properties)
	if err != nil {
		return nil, err
	}
	if props, err = s.withLogin(props); err != nil {
		return nil, err
	}
	if target.HTTPAddress != "" && (target.DefaultServers || props["bootstrap.servers"] == "") {
		return s.namedWeb(ctx, target.HTTPAddress, props, "")
	}
	var c *brokerConn
	kafka, err := newKafkaTransport(props)
	if err == nil {
		c, err = kafka.connect(ctx, func(*brokerConn) error { return nil })
	}
	if err != nil {
		// Servers that are not gregor are usually the source of a link. Others that fail may be another gregor cluster.
		if target.LocalHTTPAddress != "" && (target.DefaultServers || errors.Is(err, errNotGregor) || logsInOnlyOverHTTP(props)) {
			if w, err := s.localWeb(ctx, target, props, ""); err == nil {
				return w, nil
			}
		}
		s.warnOfPlaceholders(props)
		return nil, err
	}
	defer c.Close()
	clusterID := c.cluster.ClusterID
	if target.HTTPAddress != "" {
		return s.namedWeb(ctx, target.HTTPAddress, props, clusterID)
	}
	switch local, err := isLocal(ctx, c, target); {
	case err != nil:
		return nil, err
	case local && (!c.servesCalls || !logsInOnlyOverKafka(props)):
		return s.localWeb(ctx, target, props, clusterID)
	}
	if !c.servesCalls {
		w, httpErr := s.guessedWeb(ctx, c.httpAddress(ctx), props, clusterID)
		if httpErr == nil {
			return w, nil
		}
		upgraded, err := kafka.connect(ctx, servesCallsOf(clusterID))
		if err != nil {
			return nil, fmt.Errorf("the broker at %s runs an older release, which takes this command only over HTTP: %s. "+
				"Name its http.address with --http http://HOST:PORT, if the way there needs no TLS", c.address, httpErr.Error())
		}
		upgraded.Close()
	}
	return &Web{base: &url.URL{Scheme: schemeFor(props), Host: c.address}, transport: kafka, clusterID: clusterID}, nil
}

// logsInOnlyOverHTTP says that the properties have a password that no Kafka connection would send.
func logsInOnlyOverHTTP(props Properties) bool {
	return props["sasl.jaas.config"] != "" && !strings.Contains(strings.ToUpper(props["security.protocol"]), "SASL")
}

// logsInOnlyOverKafka says that the credentials are not a user's password, but a certificate or a token.
func logsInOnlyOverKafka(props Properties) bool {
	if props["sasl.jaas.config"] == "" {
		return schemeFor(props) == "https" && props["ssl.keystore.location"]+props["ssl.keystore.key"] != ""
	}
	entry, err := auth.ParseLoginEntry(props["sasl.jaas.config"])
	return err == nil && (entry.Option("password") == "" || strings.EqualFold(entry.Option("tokenauth"), "true"))
}

// localWeb says where the command goes if the user may expect other servers, because a drill has the id of the real cluster.
func (s *Session) localWeb(ctx context.Context, target WebTarget, props Properties, clusterID string) (*Web, error) {
	w, err := s.guessedWeb(ctx, target.LocalHTTPAddress, props, clusterID)
	if err == nil && !target.DefaultServers {
		fmt.Fprintf(s.Err, "warning: using the node at %s; to use %s instead, name it with -b\n", w.Host(), props["bootstrap.servers"])
	}
	return w, err
}

// isLocal says whether the target's local HTTP address has the connection's cluster id.
// It fails if another cluster may be there, because the command line may mean either.
func isLocal(ctx context.Context, c *brokerConn, target WebTarget) (bool, error) {
	address := target.LocalHTTPAddress
	if address == "" {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, connectTime/2)
	defer cancel()
	probe, err := NewWeb(address, nil)
	if err != nil {
		return false, err
	}
	switch id, _ := probe.identify(ctx); { // nothing needs to listen there
	case id == c.cluster.ClusterID:
		return true, nil
	case id != "":
		return false, fmt.Errorf("%s and %s belong to different clusters; choose one with -b %[1]s, or with --http %[2]s -b \"\"", c.address, address)
	case ctx.Err() != nil && !target.DefaultServers:
		return false, fmt.Errorf("%s does not respond, and may belong to another cluster than %s; name the cluster with -b", address, c.address)
	}
	return false, nil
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

// guessedWeb is for an address that the user has not named. An empty clusterID accepts any gregor cluster.
func (s *Session) guessedWeb(ctx context.Context, address string, props Properties, clusterID string) (*Web, error) {
	if deadline, ok := ctx.Deadline(); ok { // a firewall may drop the packets, and the caller has other ways to try
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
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

// httpAddress is the connection's host with the port of the broker's http.address, or with the default port if the broker does not tell.
func (c *brokerConn) httpAddress(ctx context.Context) string {
	host, _, _ := net.SplitHostPort(c.address) // the address has been dialled
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, b := range c.cluster.Brokers { // a broker describes only itself
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: strconv.Itoa(int(b.NodeID)), ConfigNames: []string{"http.address"},
		})
	}
	if resp, err := req.RequestWith(ctx, c); err == nil {
		described := func(r kmsg.DescribeConfigsResponseResource) bool {
			return len(r.Configs) > 0 && r.Configs[0].Value != nil
		}
		if i := slices.IndexFunc(resp.Resources, described); i >= 0 {
			if _, port, err := net.SplitHostPort(*resp.Resources[i].Configs[0].Value); err == nil {
				return net.JoinHostPort(host, port)
			}
		}
	}
	return net.JoinHostPort(host, defaultHTTPPort)
}

// checkCluster comes before each HTTP request: a broker of release 0.4 ignores the request's cluster id, and no other cluster
// should see the password. A named address need not identify itself, because a proxy may pass on only some routes.
func (w *Web) checkCluster(ctx context.Context) error {
	if w.OverKafka() || w.clusterID == "" && !w.guessed {
		return nil
	}
	switch id, err := w.identify(ctx); {
	case errors.Is(err, ErrNotSent):
		return err
	case err != nil:
		return fmt.Errorf("%w: %w", ErrNotSent, err)
	case id == "" && w.guessed:
		return fmt.Errorf("%w: the server does not tell its cluster id", ErrNotSent)
	case id != "" && w.clusterID != "" && id != w.clusterID:
		return otherCluster(w.Host(), id, w.clusterID)
	}
	return nil
}

func otherCluster(address, found, wanted string) error {
	return &WebError{http.StatusMisdirectedRequest, fmt.Sprintf("%s belongs to the cluster %s, but the bootstrap servers belong to %s", address, found, wanted)}
}

// consoleFooter is the only place where release 0.4 tells its cluster id over HTTP.
var consoleFooter = regexp.MustCompile(`title="The cluster's id">([^<]+)<`)

// identify asks for the cluster id without a password. The id is empty if the server does not tell it.
func (w *Web) identify(ctx context.Context) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, w.base.String()+"/ui/login", nil)
	if err != nil {
		return "", err
	}
	resp, err := w.transport.RoundTrip(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	if id := resp.Header.Get(admincall.ClusterHeader); id != "" {
		return id, nil
	}
	page, err := io.ReadAll(io.LimitReader(resp.Body, 64<<10))
	if found := consoleFooter.FindSubmatch(page); found != nil {
		return string(found[1]), nil
	}
	return "", err
}
