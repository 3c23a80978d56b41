// Package admincall is the format in which gregor's commands use the administrative routes over a Kafka connection, and so with
// that connection's cluster, encryption and principal. A call is JSON in an Envelope request.
package admincall

import "encoding/json"

const (
	// Name is the RequestPrincipal of an Envelope with a call. It is also the client software name to which ApiVersions lists
	// Envelope, if the broker serves calls.
	Name = "gregor-admin"
	// ClusterHeader is the HTTP header with a cluster id: in a request the cluster that is meant, in a response the one that responds.
	ClusterHeader = "Gregor-Cluster-Id"
	// IdentityPath needs no password in any release. Its HTTP response has a Node as JSON in NodeHeader.
	IdentityPath = "/ui/login"
	NodeHeader   = "Gregor-Node"
	// ProcessesPath lists the Process of each registered broker. It is served only over Kafka connections.
	ProcessesPath = "/processes"
	// CoordinatedPath tells whether a coordinator has a partition in a producer's transaction. It takes producer, topic and partition.
	CoordinatedPath = "/transactions/coordinated"
)

// Node describes the node behind an HTTP port.
type Node struct {
	// Process is different after each start.
	Process        string `json:"process"`
	ControllerOnly bool   `json:"controllerOnly,omitempty"`
}

// Request is the RequestData of the Envelope.
type Request struct {
	ClusterID string `json:"clusterId"`
	Method    string `json:"method"`
	// Path is escaped, and includes the query.
	Path string          `json:"path"`
	Body json.RawMessage `json:"body,omitempty"`
}

// Response is the ResponseData of the Envelope.
type Response struct {
	Status int `json:"status"`
	// Body is empty if the route sent no JSON.
	Body json.RawMessage `json:"body,omitempty"`
}
