package nodeauth

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/config"
)

// AcceptPlaintext is the setting by which an operator lets any client that reaches a controller's port pass as a node.
const AcceptPlaintext = "controller.listener.accept.plaintext"

const protocolMap = "listener.security.protocol.map"

// CheckListener rejects a controller listener that would be open although the operator has secured the node. On a listener with
// PLAINTEXT, nodes are User:ANONYMOUS like all other clients, so an authorizer can only admit both or neither. A broker checks the
// listener that it connects to, because a separate controller's own settings may show nothing of the cluster's security.
// The authorizer may be nil.
func CheckListener(v *config.Values, name string, authorizer *access.Authorizer) error {
	protocols, _ := v.SecurityProtocols() // v is valid
	if cmp.Or(protocols[name], "PLAINTEXT") != "PLAINTEXT" {
		return nil
	}
	reject := func(key, format string, args ...any) error {
		return &config.LineError{Origin: v.Origin(key), Key: key, Err: fmt.Errorf(format, args...)}
	}
	all, _ := v.Listeners()
	secured := slices.IndexFunc(all, func(l config.Listener) bool { return l.Protocol != "PLAINTEXT" })
	if secured >= 0 && !v.IsSet(protocolMap) && name != "PLAINTEXT" {
		var others []string
		for _, l := range all {
			if l.Name != name {
				others = append(others, l.Name+":"+l.Protocol)
			}
		}
		return reject("listeners", "no security protocol is defined for the controller listener %[1]s, although the listener %[2]s is secured: "+
			"for a new cluster, add %[3]s=%[4]s,%[1]s:%[5]s; for a running cluster, write %[1]s:PLAINTEXT there, "+
			"and then secure that listener as docs/secure-running-cluster.md describes",
			name, all[secured].Name, protocolMap, strings.Join(others, ","), all[secured].Protocol)
	}
	if ACLsDecidePlaintext(v, authorizer) && !v.Bool("allow.everyone.if.no.acl.found") {
		return reject("authorizer.class.name", "the controller listener %s has PLAINTEXT, so any client that reaches its port could bypass the ACLs: "+
			"secure that listener as docs/secure-running-cluster.md describes, or add %s=true if only the nodes can reach the port",
			name, AcceptPlaintext)
	}
	return nil
}

// ACLsDecidePlaintext reports whether it depends on the ACLs that a controller listener with PLAINTEXT admits nodes.
func ACLsDecidePlaintext(v *config.Values, authorizer *access.Authorizer) bool {
	return authorizer != nil && !v.Bool(AcceptPlaintext) && !authorizer.IsSuperUser(auth.Anonymous.String())
}

// authorizePlaintext asks the ACLs even before the controllers have met, because the nodes have nothing else to show. Until
// then, the authorizer has the ACLs of this controller's own database.
func (c Controller) authorizePlaintext(a *secure.Admitted) error {
	client := clientAt(auth.Anonymous, a.RemoteAddr())
	allowed := func() bool { return c.Authorizer.Foresee(client, access.ClusterAction).Allowed }
	switch {
	case !c.ACLsDecidePlaintext:
		a.Node = true
	case allowed():
		a.While = allowed
	case a.ForStore():
		c.Authorizer.Decide(client, access.ClusterAction) // counts the denial
		return fmt.Errorf("%w: the ACLs of the cluster resource leave %s without CLUSTER_ACTION; if this is a node, secure the controller listener, "+
			"or add %s=true", secure.ErrRefused, auth.Anonymous, AcceptPlaintext)
	}
	return nil
}
