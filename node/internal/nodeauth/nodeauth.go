// Package nodeauth decides which connections to a controller's port count as nodes of the cluster. A node may call the
// controller and change the metadata store. Package broker/internal/nodeauth applies the same rule at a broker's listeners.
//
// The rule is in this file: a node is a principal with the CLUSTER_ACTION permission, from super.users or from an ACL.
// Without an authorizer, every client that can authenticate on a listener between nodes counts as a node.
// plaintext.go applies the rule to a listener without authentication.
// older.go has the other ways that existing clusters may depend on. Do not add to them.
package nodeauth

import (
	"context"
	"fmt"
	"net"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/metadata"
)

// Controller decides at a controller's port.
type Controller struct {
	// Listener is nil for PLAINTEXT.
	Listener *secure.Listener
	// ACLsDecidePlaintext is the result of the function of that name.
	ACLsDecidePlaintext bool
	// Authorizer is nil if the node has none.
	Authorizer *access.Authorizer
	// Certificates is nil without TLS.
	Certificates *secure.NodeCertificates
	// Image returns nil until the controllers have met and this node has the metadata.
	Image func() *metadata.Image
	Log   zerolog.Logger
}

// Authorize finds out whether a connection is a node's, and keeps other clients from the metadata store. Requests of
// Kafka's protocol are authorized one by one later. A connection ends when it loses the permission that admitted it.
func (c Controller) Authorize(ctx context.Context, a *secure.Admitted) error {
	if c.Listener == nil {
		return c.authorizePlaintext(a)
	}
	client := clientAt(a.Who, a.RemoteAddr())
	client.Groups = a.Groups()
	switch {
	case a.LoginMissing:
		// Clients often get the nodes' key together with the CA certificate, as in a Kubernetes Secret.
		return fmt.Errorf("%w: the listener requires SASL authentication, which the certificate %q does not replace", secure.ErrRefused, a.Certificate())
	case c.isSuperUser(a.Who.String()), c.passesAtOnce(a):
	case c.hasClusterAction(client):
		a.While = func() bool { return c.hasClusterAction(client) }
	case c.passesByCertificate(ctx, a, client):
	case a.ForStore():
		if c.Image() != nil {
			c.Authorizer.Decide(client, access.ClusterAction) // counts the denial
		}
		return fmt.Errorf("%w: %s may not act for the cluster; if it is a node, add it to super.users", secure.ErrRefused, a.Who)
	}
	return nil
}

func (c Controller) isSuperUser(principal string) bool {
	return c.Authorizer == nil || c.Authorizer.IsSuperUser(principal)
}

// hasClusterAction is false until the ACLs are known. A group can deny this permission but not grant it, because a connection to the
// metadata store outlasts its token.
func (c Controller) hasClusterAction(client access.Client) bool {
	if c.Image() == nil || !c.Authorizer.Foresee(client, access.ClusterAction).Allowed {
		return false
	}
	return client.Groups.IsZero() || c.hasClusterAction(access.Client{Principal: client.Principal, Host: client.Host})
}

func clientAt(who auth.Principal, from net.Addr) access.Client {
	client := access.Client{Principal: who.String()}
	if tcp, ok := from.(*net.TCPAddr); ok {
		client.Host = tcp.AddrPort().Addr().Unmap()
	}
	return client
}
