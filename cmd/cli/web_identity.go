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
	"time"

	"github.com/gregor-broker/gregor/internal/admincall"
)

// identity is what an HTTP port tells without a password. Release 0.4 tells only clusterID, and other servers tell nothing. COMPAT(0.4)
type identity struct {
	admincall.Node
	clusterID string
	starting  bool
}

// consoleFooter is the only place where release 0.4 tells its cluster id over HTTP. COMPAT(0.4)
var consoleFooter = regexp.MustCompile(`title="The cluster's id">([^<]+)<`)

func (w *Web) identify(ctx context.Context) (id identity, _ error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, w.base.String()+admincall.IdentityPath, nil)
	if err != nil {
		return id, err
	}
	req.Header.Set(admincall.NodeHeader, "addresses")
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
		if id.hasOneOf(b.props["bootstrap.servers"], func(seed string) bool { return acceptsOnThisMachine(ctx, seed) }) {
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

// hasOneOf says whether one of the servers is the node or another broker of its cluster. A loopback or wildcard address names no
// machine, and the HTTP port may be a tunnel. So such an address counts only if it accepts connections, as a running node's listener does.
func (id identity) hasOneOf(servers string, acceptsHere func(seed string) bool) bool {
	own := id.Addresses
	if len(own) == 0 { // COMPAT(0.4): release 0.4 is taken to have the default listener
		own = []string{":9092"}
	}
	seeds, _ := addresses(servers) // an invalid list matches nothing
	return slices.ContainsFunc(seeds, func(seed string) bool {
		host, port, _ := net.SplitHostPort(seed)
		anyMachine := isLoopback(host) || isWildcard(host)
		mayBeSeed := func(address string) bool {
			ownHost, ownPort, _ := net.SplitHostPort(address)
			return port == ownPort && (anyMachine || isWildcard(ownHost))
		}
		advertised := slices.Contains(own, seed) || slices.Contains(id.Peers, seed)
		if slices.ContainsFunc(own, mayBeSeed) {
			return advertised && !anyMachine || acceptsHere(seed)
		}
		return advertised
	})
}

func isWildcard(host string) bool { return host == "" || net.ParseIP(host).IsUnspecified() }

func acceptsOnThisMachine(ctx context.Context, address string) bool {
	c, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", address)
	if err != nil {
		return false
	}
	defer c.Close()
	return endsOnThisMachine(c)
}

func endsOnThisMachine(c net.Conn) bool {
	here, _, _ := net.SplitHostPort(c.LocalAddr().String())
	there, _, _ := net.SplitHostPort(c.RemoteAddr().String())
	return here == there || isLoopback(there)
}

// hasLocalBroker is the only evidence that release 0.4 offers: one of the cluster's brokers runs on this machine, with that HTTP port.
// COMPAT(0.4)
func (b *bootstrap) hasLocalBroker(ctx context.Context, httpPort string) bool {
	c, err := b.kafka.connect(ctx, func(c *brokerConn) error {
		if !endsOnThisMachine(c) || c.servesCalls || c.cluster.ClusterID != b.clusterID || c.httpPort(ctx) != httpPort {
			return errors.New("it is another broker")
		}
		return nil
	})
	if err == nil {
		c.Close()
	}
	return err == nil
}
