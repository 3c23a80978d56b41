package nodeauth

import (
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

// CheckMapped rejects a controller listener that has PLAINTEXT only by default, although another listener is secured. As in Kafka, a
// broker checks the listener that it connects to, because a separate controller has no other listener.
func CheckMapped(v *config.Values, name string) error {
	all, _ := v.Listeners() // v is valid
	secured := slices.IndexFunc(all, func(l config.Listener) bool { return l.Protocol != "PLAINTEXT" })
	if secured < 0 || v.IsSet(protocolMap) || slices.Contains([]string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}, name) {
		return nil
	}
	var others []string
	for _, l := range all {
		if l.Name != name {
			others = append(others, l.Name+":"+l.Protocol)
		}
	}
	return reject(v, "listeners", "no security protocol is defined for the controller listener %[1]s, although the listener %[2]s is secured: "+
		"for a new cluster, add %[3]s=%[4]s,%[1]s:%[5]s; for a running cluster, write %[1]s:PLAINTEXT there, "+
		"and then secure that listener as docs/secure-running-cluster.md describes",
		name, all[secured].Name, protocolMap, strings.Join(others, ","), all[secured].Protocol)
}

// CheckAuthorizer rejects a controller's listener with PLAINTEXT if the authorizer would deny User:ANONYMOUS. Nodes have that name there
// like all other clients, so the port can only admit both or neither. The authorizer may be nil.
func CheckAuthorizer(v *config.Values, l config.Listener, authorizer *access.Authorizer) error {
	if l.Protocol != "PLAINTEXT" || !ACLsDecidePlaintext(v, authorizer) || v.Bool("allow.everyone.if.no.acl.found") {
		return nil
	}
	return reject(v, "authorizer.class.name", "the controller listener %s has PLAINTEXT, so any client that reaches its port could bypass the ACLs: "+
		"secure that listener as docs/secure-running-cluster.md describes, or add %s=true if only the nodes can reach the port",
		l.Name, AcceptPlaintext)
}

func reject(v *config.Values, key, format string, args ...any) error {
	return &config.LineError{Origin: v.Origin(key), Key: key, Err: fmt.Errorf(format, args...)}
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
