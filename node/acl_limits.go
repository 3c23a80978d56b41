package node

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node/internal/nodeauth"
)

func (n *Node) aclLimits(v *config.Values) metadata.ACLLimits {
	q := n.quorum
	return metadata.ACLLimits{
		NoAuthorizer:   !v.IsSet("authorizer.class.name"),
		AnonymousNodes: q.listener != nil && q.listener.Protocol == "PLAINTEXT" && nodeauth.ACLsDecidePlaintext(v, n.access),
		Enforces:       q.broker && n.access != nil,
		OpenController: !q.broker && n.access == nil && !v.Bool(nodeauth.AcceptPlaintext),
	}
}

// checkControllerListener rejects a controller listener that would bypass this node's security.
func (n *Node) checkControllerListener(v *config.Values) error {
	if n.security.aclLimits.AnonymousNodes && v.Bool("allow.everyone.if.no.acl.found") {
		n.log.Warn().Msg("any client that reaches the controllers' port can change the cluster while no ACL names the cluster resource, and such an ACL " +
			"locks out the other nodes and gregor metadata backup. Secure the controller listener, and until then add " + nodeauth.AcceptPlaintext + "=true")
	}
	if own := n.quorum.listener; own != nil {
		return cmp.Or(nodeauth.CheckMapped(v, own.Name), nodeauth.CheckAuthorizer(v, *own, n.access))
	}
	if names := v.List("controller.listener.names"); len(n.quorum.dial) > 0 && len(names) > 0 {
		return nodeauth.CheckMapped(v, strings.ToUpper(names[0]))
	}
	return nil
}

// takeEarlyACLs gets the ACLs of this controller's own database, before the controller serves that database to any client.
func (s *security) takeEarlyACLs(kvs []metadata.KV) error {
	s.early.Add(kvs)
	if err := s.aclLimits.Check(s.early.Image()); err != nil {
		return fmt.Errorf("%w (these are the ACLs on this node's disk; if they have changed since, one start with that line brings them up to date)", err)
	}
	return nil
}

// warnOfUnenforcedACLs reminds the operator of an empty authorizer.class.name. Without that line, the node would not have joined.
func (n *Node) warnOfUnenforcedACLs(joined *metadata.Image) {
	if n.access == nil && joined.ACLs().Len() > 0 {
		n.log.Warn().Msg("the cluster has ACLs, but this node allows all requests, because authorizer.class.name is empty")
	}
}

// watchACLs stops a node whose limits the controller did not know when it changed the ACLs or admitted a broker.
func (n *Node) watchACLs() {
	var exceeded error
	if n.controller.Await(n.ctx, func(img *metadata.Image) bool {
		exceeded = n.security.aclLimits.Check(img)
		return exceeded != nil
	}) == nil {
		n.fail(exceeded)
	}
}
