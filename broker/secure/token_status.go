package secure

import "github.com/gregor-broker/gregor/auth"

// TokenStatus is the state of a listener that offers OAUTHBEARER.
type TokenStatus struct {
	Listener string
	// GroupsClaim is empty if the listener's clients have no groups.
	GroupsClaim string
	// KeysError says why the latest fetch of the issuer's keys has failed, or is nil.
	KeysError error
	// LacksKeys says that no fetch has succeeded yet, so that all tokens are rejected.
	LacksKeys bool
}

// TokenStatuses returns the state of each listener that offers OAUTHBEARER.
func (w *Watcher) TokenStatuses() (all []TokenStatus) {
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
		all = append(all, status)
	}
	return all
}
