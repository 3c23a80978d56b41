package cli

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"

	"github.com/gregor-broker/gregor/internal/admincall"
)

// identity is what an HTTP port tells without a password. Release 0.4 tells only clusterID, and other servers tell nothing.
type identity struct {
	admincall.Node
	clusterID string
	starting  bool
}

// consoleFooter is the only place where release 0.4 tells its cluster id over HTTP.
var consoleFooter = regexp.MustCompile(`title="The cluster's id">([^<]+)<`)

func (w *Web) identify(ctx context.Context) (id identity, _ error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, w.base.String()+admincall.IdentityPath, nil)
	if err != nil {
		return id, err
	}
	resp, err := w.transport.RoundTrip(req)
	if err != nil {
		return id, err
	}
	defer resp.Body.Close()
	if id.clusterID = resp.Header.Get(admincall.ClusterHeader); id.clusterID != "" {
		_ = json.Unmarshal([]byte(resp.Header.Get(admincall.NodeHeader)), &id.Node) // without the header, nothing is proven
		return id, nil
	}
	page, err := io.ReadAll(io.LimitReader(resp.Body, 64<<10))
	if found := consoleFooter.FindSubmatch(page); found != nil {
		return identity{clusterID: string(found[1])}, nil
	}
	return identity{starting: resp.StatusCode == http.StatusServiceUnavailable}, err
}

// compare finds out whether an HTTP port belongs to the servers' running cluster. It also returns the port's cluster id.
func (b *bootstrap) compare(ctx context.Context, port *Web) (portState, string) {
	ctx, cancel := withHalfTheTime(ctx)
	defer cancel()
	probing, stop := context.WithTimeout(ctx, connectTime/2)
	defer stop()
	id, _ := port.identify(probing) // nothing needs to listen there
	state := unproven
	switch {
	case id.starting || id.clusterID == "" && probing.Err() != nil:
		state = portSilent
	case id.clusterID == "" || id.ControllerOnly:
		state = noBroker
	case b.conn == nil:
		if listensAt(id.Addresses, b.props["bootstrap.servers"]) {
			state = sameCluster
		}
	case id.clusterID != b.clusterID:
		state = foreignCluster
	case id.Process != "":
		var processes []string
		if b.web().Do(ctx, http.MethodGet, admincall.ProcessesPath, nil, &processes) == nil {
			if state = copiedCluster; slices.Contains(processes, id.Process) {
				state = sameCluster
			}
		}
	case isLoopback(port.base.Hostname()) && b.hasLocalBroker(ctx, port.base.Port()):
		state = sameCluster
	}
	return state, id.clusterID
}

// listensAt says whether one of the servers is the local broker. A broker that tells no addresses is taken to have the default port.
func listensAt(advertised []string, servers string) bool {
	if len(advertised) == 0 {
		advertised = []string{"localhost:9092"}
	}
	seeds, _ := addresses(servers) // an invalid list matches nothing
	for _, seed := range seeds {
		host, port, _ := net.SplitHostPort(seed)
		for _, own := range advertised {
			if ownHost, ownPort, _ := net.SplitHostPort(own); port == ownPort && (host == ownHost || isLoopback(host)) {
				return true
			}
		}
	}
	return false
}

// hasLocalBroker is the only evidence that release 0.4 offers: one of the cluster's brokers runs on this machine, with that HTTP port.
func (b *bootstrap) hasLocalBroker(ctx context.Context, httpPort string) bool {
	c, err := b.kafka.connect(ctx, func(c *brokerConn) error {
		here, _, _ := net.SplitHostPort(c.LocalAddr().String())
		there, _, _ := net.SplitHostPort(c.RemoteAddr().String())
		if here != there && !isLoopback(there) || c.cluster.ClusterID != b.clusterID || c.httpPort(ctx) != httpPort {
			return errors.New("it is another broker")
		}
		return nil
	})
	if err == nil {
		c.Close()
	}
	return err == nil
}
