package secure

import (
	"slices"

	"github.com/gregor-broker/gregor/auth"
)

// TokenStatus is the state of a listener that offers OAUTHBEARER.
type TokenStatus struct {
	Listener string
	// GroupsClaim is empty if the listener's clients have no groups.
	GroupsClaim string
	// ConflictsWith names an earlier listener that accepts the same tokens and reads their groups from another claim, or is empty.
	ConflictsWith string
	// KeysError says why the latest fetch of the issuer's keys has failed, or is nil.
	KeysError error
	// LacksKeys says that no fetch has succeeded yet, so that all tokens are rejected.
	LacksKeys bool
}

// TokenStatuses returns the state of each listener that offers OAUTHBEARER.
func (w *Watcher) TokenStatuses() (all []TokenStatus) {
	var earlier []*auth.BearerRules
	for _, l := range w.listeners {
		if l.sasl == nil || l.sasl.find(auth.OAuthBearer) == nil {
			continue
		}
		b := l.sasl.find(auth.OAuthBearer).bearer
		status := TokenStatus{Listener: l.Name, GroupsClaim: b.rules.Groups}
		if b.keys != nil {
			status.KeysError = b.keys.lastFailure()
			status.LacksKeys = b.keys.isEmpty()
		}
		if i := slices.IndexFunc(earlier, func(other *auth.BearerRules) bool { return groupsConflict(&b.rules, other) }); i >= 0 {
			status.ConflictsWith = all[i].Listener
		}
		all = append(all, status)
		earlier = append(earlier, &b.rules)
	}
	return all
}

func groupsConflict(a, b *auth.BearerRules) bool {
	sameIssuer := a.Issuer == "" || b.Issuer == "" || a.Issuer == b.Issuer
	sameAudience := len(a.Audiences) == 0 || len(b.Audiences) == 0 ||
		slices.ContainsFunc(a.Audiences, func(audience string) bool { return slices.Contains(b.Audiences, audience) })
	return sameIssuer && sameAudience && a.Groups != "" && b.Groups != "" && a.Groups != b.Groups
}
