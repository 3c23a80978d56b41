// Package hooks has the types through which a node and the launcher of gregor dev call each other. They are not in package node,
// because they are no part of its public API.
package hooks

import (
	"context"
	"net"
	"net/http"
)

// Launcher serves a node's http.address in place of the node, so that the address outlives the node.
type Launcher struct {
	// HTTPAddr is the address that the launcher has bound.
	HTTPAddr net.Addr
	// Attach is called once, early in the node's start.
	Attach func(Node)
	// StopBroker, StartBroker and Reset serve the test routes that need more than one node can do.
	StopBroker, StartBroker func(ctx context.Context, id int32) error
	Reset                   func(context.Context) error
}

// Node is what a node gives to its launcher.
type Node struct {
	// Routes has all routes of http.address, behind their guards.
	Routes http.Handler
	// Serve accepts connections as http.Server.Serve does, and adds HTTPS if the node has a certificate.
	Serve func(*http.Server, net.Listener) error
	// Settle returns when exactly these brokers are active, their replicas are in sync, and all of them know that.
	Settle func(ctx context.Context, running []int32) error
}
