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
)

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
