package etcdembed

import (
	"context"
	"encoding/json"
	"net/http"

	"go.etcd.io/etcd/client/pkg/v3/types"
)

const (
	// clusterHeader has etcd's id of a cluster, which is not Kafka's cluster id.
	clusterHeader = "X-Etcd-Cluster-ID"
	// statusHeader adds a memberStatus to etcd's response to /members.
	statusHeader = "Gregor-Status"
	// probeParameter of /members names a member that the server is to try to reach.
	probeParameter = "probe"
)

// memberStatus is what a member says about itself.
type memberStatus struct {
	ID  types.ID `json:"id"`
	URL string   `json:"url"`
	// Peers has the URLs at which the member dials the others.
	Peers map[types.ID]string `json:"peers"`
	// Unsettled says that the addresses in the member's list may be those of the cluster that it was copied from.
	Unsettled bool `json:"unsettled"`
	HasLeader bool `json:"hasLeader"`
	// ProbedRuns says that the member of probeParameter has responded.
	ProbedRuns bool `json:"probedRuns"`
}

// withStatus wraps etcd's handler for other members. It learns their addresses, and adds this member's status.
func withStatus(o *Options, r *routes, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		r.noteSender(req.Header)
		if req.URL.Path == "/members" {
			status := memberStatus{
				ID: r.server.MemberID(), URL: o.url(o.Members[o.Name]), Unsettled: r.moved.Load() || r.replays(), Peers: r.urls(),
				HasLeader: r.server.Leader() != 0,
			}
			if id, err := types.IDFromString(req.URL.Query().Get(probeParameter)); err == nil && status.Peers[id] != "" {
				status.ProbedRuns = runsAt(req.Context(), o, id, addressOf(status.Peers[id]))
			}
			if text, err := json.Marshal(status); err == nil {
				w.Header().Set(statusHeader, string(text))
			}
		}
		next.ServeHTTP(w, req)
	})
}

// runsAt reports whether a member runs at an address, or a server that may be that member: it is starting, or gives no id.
func runsAt(ctx context.Context, o *Options, id types.ID, address string) bool {
	a := askAll(ctx, o, []string{address})[0]
	return a.unclear || a.members != nil && (a.status.ID == id || a.status.ID == 0)
}
