package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/gregor-broker/gregor/internal/admincall"
)

// identity is what an HTTP port tells without a password. It is empty for other servers, and for a node that is starting.
type identity struct {
	admincall.Node
	clusterID string
}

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
	id.clusterID = resp.Header.Get(admincall.ClusterHeader)
	_ = json.Unmarshal([]byte(resp.Header.Get(admincall.NodeHeader)), &id.Node) // without the header, nothing is proven
	return id, nil
}

// checkCluster comes before each HTTP request, because no other cluster should see the password. An address need not identify itself,
// because a proxy may pass on only some routes. The broker then still rejects a request that names another cluster.
func (w *Web) checkCluster(ctx context.Context) error {
	if w.OverKafka() || w.clusterID == "" {
		return nil
	}
	switch id, err := w.identify(ctx); {
	case errors.Is(err, ErrNotSent):
		return err
	case err != nil:
		return fmt.Errorf("%w: %w", ErrNotSent, err)
	case id.clusterID != "" && id.clusterID != w.clusterID:
		return otherCluster(w.Host(), id.clusterID, w.clusterID)
	}
	return nil
}

func otherCluster(address, found, wanted string) error {
	return &WebError{http.StatusMisdirectedRequest, fmt.Sprintf("%s belongs to the cluster %s, but the bootstrap servers belong to %s", address, found, wanted)}
}

// differsFrom says why an HTTP port is not in the cluster of the servers, or returns "" if nothing shows that.
func (w *Web) differsFrom(ctx context.Context, servers *Web, role ServersRole) string {
	ctx, cancel := halfOf(ctx)
	defer cancel()
	id, _ := w.identify(ctx) // the command's own request reports a port that fails
	if id.clusterID != "" && id.clusterID != servers.clusterID {
		return fmt.Sprintf("are in different clusters (the latter belongs to the cluster %s)", id.clusterID)
	}
	if role == ServersOfFile || id.Process == "" || id.ControllerOnly {
		return ""
	}
	var processes []string
	if servers.Do(ctx, http.MethodGet, admincall.ProcessesPath, nil, &processes) == nil && !slices.Contains(processes, id.Process) {
		return "are in different clusters with the same id, such as a drill and its origin"
	}
	return ""
}
