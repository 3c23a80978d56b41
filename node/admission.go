package node

import (
	"errors"
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/handler"
	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/node/internal/nodeauth"
	"github.com/gregor-broker/gregor/protocol"
)

// admit finds out who connects to the controllers' port. Requests of Kafka's protocol are
// looked at one by one. Whoever speaks to the store itself can change all metadata: with
// access control that takes the right to act for the cluster.
func (n *Node) admit(c net.Conn) (*secure.Admitted, error) {
	l := n.security.listeners[n.quorum.listener.Name]
	a, err := l.Admit(c, func(h protocol.Header, _ []byte) (kmsg.Response, error) {
		return handler.ControllerVersions(h.Version), nil
	})
	if err == nil {
		err = n.nodeAuth().Authorize(n.ctx, a)
	}
	if errors.Is(err, secure.ErrRefused) || errors.Is(err, secure.ErrHandshake) {
		n.log.Info().Err(err).Str("listener", n.quorum.listener.Name).Stringer("client", c.RemoteAddr()).Msg("failed authentication")
	}
	return a, err
}

// nodeAuth decides who is a node at the controllers' port.
func (n *Node) nodeAuth() nodeauth.Controller {
	s := n.security
	return nodeauth.Controller{
		Listener: s.listeners[n.quorum.listener.Name], ACLsDecidePlaintext: s.aclLimits.AnonymousNodes,
		Authorizer: n.access, Certificates: s.nodes, Image: s.loadedImage, Log: n.log,
	}
}
