package node

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/incident"
	"github.com/gregor-broker/gregor/internal/usergroup"
)

// readsGroups reports whether the configuration names the claim with the groups, for all listeners or for one.
func readsGroups(v *config.Values) bool {
	for _, s := range v.All() {
		if strings.HasSuffix(s.Name, usergroup.ClaimSetting) && strings.TrimSpace(s.Value.Raw) != "" {
			return true
		}
	}
	return false
}

// groupsClaims returns the claim with the groups for each listener with OAUTHBEARER, or "" for a listener that reads none.
func (s *security) groupsClaims() (claims []string) {
	for _, status := range s.watcher.TokenStatuses() {
		claims = append(claims, status.GroupsClaim)
	}
	return claims
}

func (n *Node) takesSignedTokens() bool {
	return slices.ContainsFunc(n.clients, func(l listener) bool { return n.security.listeners[l.Name].TakesSignedTokens() })
}

// reportRejectedTokens returns the function that tells the log and the doctor of a token that an HTTP port has rejected.
func (n *Node) reportRejectedTokens() func(from netip.Addr, reason string) {
	// A proxy repeats a token with every request. On a broker without OAuth, that token is probably meant for other applications.
	usesOAuth := n.takesSignedTokens()
	period := time.Minute
	if usesOAuth {
		period = time.Second
	}
	sampled := n.log.Sample(&zerolog.BurstSampler{Burst: 1, Period: period})
	return func(from netip.Addr, reason string) {
		reason = "rejected a bearer token over HTTP: " + reason
		sampled.Info().Str("error", reason).Stringer("client", from).Msg("failed authentication")
		if usesOAuth {
			n.incidents.Add(incident.Incident{Kind: incident.LoginFailed, Request: "HTTP", Host: from.String(), TokenCause: incident.TokenCauseOf(reason)}, reason)
		}
	}
}
