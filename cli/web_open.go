package cli

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"strings"
)

// ServersRole says what the bootstrap servers mean to a command that has an HTTP address.
type ServersRole int

const (
	// ServersUnnamed are a default or come from the environment, so the HTTP address overrides them.
	ServersUnnamed ServersRole = iota
	// ServersOfFile say for which cluster the file's password is. It is also valid in a drill of that cluster.
	ServersOfFile
	// ServersTyped must be the same running cluster as the HTTP address, if they can be asked.
	ServersTyped
	// ServersInUse get Kafka requests from the same command, so they must also respond.
	ServersInUse
)

// OpenWeb returns a client that reaches the administrative routes over the Kafka listeners of the bootstrap servers' cluster.
func (s *Session) OpenWeb(ctx context.Context, props Properties) (*Web, error) {
	t, conn, err := s.connectToServers(ctx, props)
	if err != nil {
		return nil, err
	}
	conn.Close()
	return &Web{base: &url.URL{Scheme: t.scheme, Host: conn.address}, transport: t, clusterID: conn.cluster.ClusterID}, nil
}

// OpenWebOnOneConnection returns a Web that sends its requests, one at a time, over one Kafka connection, which the caller must close.
func (s *Session) OpenWebOnOneConnection(ctx context.Context, props Properties) (*Web, net.Conn, error) {
	_, conn, err := s.connectToServers(ctx, props)
	if err != nil {
		return nil, nil, err
	}
	return conn.web(), conn, nil
}

func (s *Session) connectToServers(ctx context.Context, props Properties) (*kafkaTransport, *brokerConn, error) {
	props, err := s.resolveWithLogin(props)
	if err != nil {
		return nil, nil, err
	}
	t, err := s.newKafkaTransport(props)
	if err != nil {
		return nil, nil, err
	}
	conn, err := t.connect(ctx, "")
	if err != nil {
		s.warnOfPlaceholders(props)
	}
	return t, conn, err
}

// OpenWebAt returns a client for the administrative routes at a broker's http.address. It fails if the bootstrap servers have a role,
// and are another cluster. It sends no password over HTTP.
func (s *Session) OpenWebAt(ctx context.Context, address string, props Properties, role ServersRole) (*Web, error) {
	w, err := s.webAt(ctx, address, props)
	named := props["bootstrap.servers"]
	if err != nil || role == ServersUnnamed || named == "" {
		return w, err
	}
	asking, cancel := halfOf(ctx) // a firewall may drop the packets
	defer cancel()
	servers, conn, err := s.OpenWebOnOneConnection(asking, props)
	switch {
	case err != nil && role == ServersInUse:
		return nil, err
	case err != nil:
		fmt.Fprintf(s.Err, "warning: cannot ask %s whether %s belongs to its cluster; -b \"\" skips this check\n", named, w.Host())
		return w, nil
	}
	defer conn.Close()
	switch why := w.differsFrom(ctx, servers, role); {
	case why != "" && role == ServersInUse:
		return nil, fmt.Errorf("%s and %s %s; name the cluster with only -b", named, w.Host(), why)
	case why != "":
		return nil, fmt.Errorf(`%s and %s %s; choose one with only -b %[1]s, or with --http %[2]s -b ""`, named, w.Host(), why)
	}
	w.clusterID = servers.clusterID
	return w, nil
}

func schemeFor(props Properties) string {
	if strings.HasSuffix(strings.ToUpper(strings.TrimSpace(props["security.protocol"])), "SSL") {
		return "https"
	}
	return "http"
}

// webAt gives an address without a scheme the encryption of the properties. Only a loopback address may do without, because
// it is usually a tunnel or a name that the certificate lacks.
func (s *Session) webAt(ctx context.Context, address string, props Properties) (*Web, error) {
	props, err := s.resolveWithLogin(props)
	if err != nil {
		return nil, err
	}
	w, err := s.NewWeb(address, props)
	if err != nil {
		return nil, fmt.Errorf("--http or --config: %w", err)
	}
	if strings.Contains(address, "://") || schemeFor(props) != "https" {
		return w, nil
	}
	secured, err := s.NewWeb("https://"+address, props)
	if err != nil {
		return nil, fmt.Errorf("--config: %w", err)
	}
	switch _, err := secured.identify(ctx); {
	case err == nil:
		return secured, nil
	case w.Exposed():
		return nil, fmt.Errorf("security.protocol asks for TLS, but HTTPS to %s fails: %s. Set http.tls.required=true on the broker, "+
			"leave --http out, or do without TLS with --http http://%[1]s", address, err.Error())
	}
	if _, err := w.identify(ctx); err == nil { // otherwise the caller reports that nothing responds
		fmt.Fprintf(s.Err, "warning: HTTPS to %s fails; using HTTP, because the address is on this machine\n", address)
	}
	return w, nil
}

func (s *Session) resolveWithLogin(props Properties) (Properties, error) {
	props, err := s.resolve(props)
	if err != nil {
		return nil, err
	}
	return s.withLogin(props)
}

func (s *Session) transport(props Properties) (*kafkaTransport, error) {
	props, err := s.resolveWithLogin(props)
	if err != nil {
		return nil, err
	}
	return s.newKafkaTransport(props)
}
