package adminhttp

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net"
	"net/http"
	"slices"
	"strconv"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/internal/admincall"
	"github.com/gregor-broker/gregor/metadata"
)

// Identity lets a command tell a running cluster from its drills and restores, which have the same cluster id but other processes.
type Identity struct {
	Image       func() *metadata.Image
	Incarnation metadata.ID
	Broker      bool
	// Bound has the addresses in the listeners setting.
	Bound []string
}

// processName is a hash, because anybody may read it, and nodes identify themselves by their incarnation.
func processName(incarnation metadata.ID) string {
	sum := sha256.Sum256(incarnation[:])
	return hex.EncodeToString(sum[:12])
}

// header is the value of admincall.NodeHeader.
func (id *Identity) header(r *http.Request) string {
	node := admincall.Node{Process: processName(id.Incarnation), ControllerOnly: !id.Broker}
	if r.Header.Get(admincall.NodeHeader) != "" && Loopback(r.RemoteAddr) && !auth.Forwarded(r.Header) {
		node.Addresses, node.Peers = id.addresses()
	}
	text, _ := json.Marshal(node) // strings always encode
	return string(text)
}

// addresses of a drill never include those of its origin's brokers, because a restore has no registrations.
func (id *Identity) addresses() (own, peers []string) {
	own = slices.Clone(id.Bound)
	for _, b := range id.Image().Brokers() {
		for _, e := range b.Endpoints {
			if address := net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port))); b.Incarnation == id.Incarnation {
				own = append(own, address)
			} else {
				peers = append(peers, address)
			}
		}
	}
	return own, peers
}

func (id *Identity) serveProcesses(w http.ResponseWriter, _ *http.Request) {
	names := []string{processName(id.Incarnation)}
	for _, b := range id.Image().Brokers() {
		names = append(names, processName(b.Incarnation))
	}
	Reply(w, http.StatusOK, names)
}
