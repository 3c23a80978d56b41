package console

import (
	"context"
	"net/http"
	"net/netip"

	"github.com/gregor-broker/gregor/auth"
)

// Door is the earlier form of Policy and Logins in one type. New uses it only if Options.Policy is nil.
//
// Deprecated: use Policy and Logins.
type Door struct {
	// Open serves every client that reaches the address.
	Open bool
	// Strangers says that the broker's clients need no authentication. Guarded says that this
	// also holds for clients on other machines, under an authorizer.
	Strangers, Guarded bool
	// Logins says that a listener of the broker requires authentication.
	Logins bool
	// Links is Policy.Links.
	Links LinkReach
	// Current, if it is set, gives the five fields above for each request.
	Current func() Door
	// Login is Logins.Check. The other fields are as in Logins.
	Login      func(ctx context.Context, from netip.Addr, user, password string) (auth.Principal, error)
	Mechanisms []string
	Stamp      func(user string) string
	Operator   auth.Principal
	Tell       func(path string)
}

// Welcomes says whether a request is served without a login.
//
// Deprecated: use Policy.NeedsLogin.
func (d *Door) Welcomes(r *http.Request) bool {
	return !d.policy().NeedsLogin(auth.UseConsole, originOf(r))
}

func (d *Door) policy() Policy {
	if d.Current != nil {
		d = new(d.Current())
	}
	return Policy{Links: d.Links, HTTPPolicy: auth.HTTPPolicy{
		AnonymousRemote: d.Open || d.Guarded, AnonymousLocal: d.Strangers, Authenticates: d.Logins, Authorizes: d.Guarded, Testing: d.Open,
	}}
}

func policyAndLogins(d Door) (func() Policy, Logins) {
	return d.policy, Logins{Check: d.Login, Mechanisms: d.Mechanisms, Stamp: d.Stamp, Operator: d.Operator, Tell: d.Tell}
}
