package doctor

import (
	"context"
	"slices"

	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/doctor/diagnosis"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/internal/usergroup"
	"github.com/gregor-broker/gregor/metadata"
)

// checkTokens examines this node's listeners with OAUTHBEARER. Rejected tokens are among the clients' incidents.
func (e *exam) checkTokens(context.Context) {
	for _, status := range e.Tokens() {
		e.checkTokenKeys(status)
		e.checkGroupACLs(status)
	}
}

func (e *exam) checkTokenKeys(s secure.TokenStatus) {
	if s.KeysError == nil {
		return
	}
	severity, effect := diagnosis.Warning, "The previous keys still work, but tokens with a new key are rejected."
	if s.LacksKeys {
		severity, effect = diagnosis.Error, "The listener has no keys, and rejects all tokens."
	}
	e.report(severity, "token-keys", "Node %d cannot fetch the identity provider's keys for the listener %s", e.NodeID, s.Listener).
		detail("%s Reason: %s", effect, text.Clip(s.KeysError.Error())).
		cure("Check the provider and sasl.oauthbearer.jwks.endpoint.url. The node keeps trying. See docs/single-sign-on.md#when-a-login-fails")
}

// checkGroupACLs says why ACLs for groups have no effect on a listener.
func (e *exam) checkGroupACLs(s secure.TokenStatus) {
	const guide = "See docs/single-sign-on.md#permissions-for-groups"
	if s.ConflictsWith != "" {
		e.report(diagnosis.Warning, "acl-groups", "The listeners %s and %s of node %d read different groups from the same tokens", s.ConflictsWith, s.Listener, e.NodeID).
			detail("A client can escape a group's DENY on the other listener, and the console and the registry use the first listener's groups.").
			cure("Give the listeners the same %s, or audiences that do not overlap. %s", usergroup.ClaimSetting, guide)
	}
	if s.GroupsClaim != "" {
		if older := e.img.NodesBefore08(); len(older) > 0 { // COMPAT(0.7)
			e.report(diagnosis.Warning, "acl-groups", "ACLs for groups have no effect until all nodes run gregor 0.8.0 or later").
				detail("%s is ignored on all nodes, so these ACLs neither allow nor deny.", usergroup.ClaimSetting).
				cure("Upgrade %s. %s", numbered("node", older), guide)
		}
		return
	}
	if acls := e.img.ACLs().ForGroups(); len(acls) > 0 {
		denies := slices.ContainsFunc(acls, func(a metadata.ACL) bool { return a.Permission == metadata.ACLDeny })
		e.report(warningIf(denies), "acl-groups", "ACLs for groups have no effect on the listener %s of node %d", s.Listener, e.NodeID).
			detail("The cluster has %s for groups, but this listener reads no groups from its tokens.", text.Count(len(acls), "ACL")).
			cure("Set %s, and restart the node. %s", usergroup.ClaimSetting, guide)
	}
}

// checkOlderControllers finds older standby controllers. The metadata does not have their version, so they do not suspend the ACLs for
// groups, but each of them authorizes the admin requests at its own listener. COMPAT(0.7)
func (e *exam) checkOlderControllers(ctx context.Context) {
	readsGroups := slices.ContainsFunc(e.Tokens(), func(s secure.TokenStatus) bool { return s.GroupsClaim != "" })
	if !readsGroups || len(e.img.NodesBefore08()) > 0 { // checkGroupACLs reports those nodes
		return
	}
	if older := e.OlderNodes(ctx); len(older) > 0 {
		e.report(diagnosis.Warning, "acl-groups", "ACLs for groups have no effect on standby %s, because of a release before 0.8.0", numbered("controller", older)).
			detail("A group's DENY does not stop admin requests at such a controller's listener. If that controller becomes active, these ACLs stop working on all nodes.").
			cure("Upgrade %s. See docs/single-sign-on.md#permissions-for-groups", numbered("node", older))
	}
}
