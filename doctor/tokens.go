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
		return
	}
	if acls := e.img.ACLs().ForGroups(); len(acls) > 0 {
		denies := slices.ContainsFunc(acls, func(a metadata.ACL) bool { return a.Permission == metadata.ACLDeny })
		e.report(warningIf(denies), "acl-groups", "ACLs for groups have no effect on the listener %s of node %d", s.Listener, e.NodeID).
			detail("The cluster has %s for groups, but this listener reads no groups from its tokens.", text.Count(len(acls), "ACL")).
			cure("Set %s, and restart the node. %s", usergroup.ClaimSetting, guide)
	}
}
