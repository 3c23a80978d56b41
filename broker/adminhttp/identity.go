package adminhttp

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net/http"

	"github.com/gregor-broker/gregor/internal/admincall"
	"github.com/gregor-broker/gregor/metadata"
)

// Identity lets a command tell a running cluster from its drills and restores, which have the same cluster id but other processes.
type Identity struct {
	Image       func() *metadata.Image
	Incarnation metadata.ID
	Broker      bool
}

// processName is a hash, because anybody may read it, and nodes identify themselves by their incarnation.
func processName(incarnation metadata.ID) string {
	sum := sha256.Sum256(incarnation[:])
	return hex.EncodeToString(sum[:12])
}

// header is the value of admincall.NodeHeader.
func (id *Identity) header() string {
	node := admincall.Node{Process: processName(id.Incarnation), ControllerOnly: !id.Broker}
	text, _ := json.Marshal(node) // strings always encode
	return string(text)
}

func (id *Identity) serveProcesses(w http.ResponseWriter, _ *http.Request) {
	names := []string{processName(id.Incarnation)}
	for _, b := range id.Image().Brokers() {
		names = append(names, processName(b.Incarnation))
	}
	Reply(w, http.StatusOK, names)
}
