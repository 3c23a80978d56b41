package node

import (
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/adminhttp"
	"github.com/gregor-broker/gregor/broker/webaccess"
	"github.com/gregor-broker/gregor/config"
)

// newGate knows the users of HTTP as the clients' listeners know theirs: by the passwords,
// the tokens and the certificates that do on any of them.
func (n *Node) newGate(v *config.Values) *webaccess.Gate {
	o := webaccess.Options{Scram: n.security.scram, Authorizer: n.access, Welcome: n.listenerAuthentication(v), Testing: n.faults != nil}
	o.Failed = func(from netip.Addr) { // without the name, which may be a password in the wrong field
		n.log.Info().Str("error", "wrong user name or password over HTTP").Stringer("client", from).Msg("failed authentication")
	}
	o.TokenRejected = n.reportRejectedTokens()
	mechanisms, sasl := map[string]bool{}, false
	for _, l := range n.forClients(v) {
		secured := n.security.listeners[l.Name]
		if o.Certificates == nil && secured.HTTPS() != nil {
			o.Certificates = secured
		} else if secured.HTTPS() != nil {
			o.MoreCertificates = append(o.MoreCertificates, secured)
		}
		if secured.TakesSignedTokens() {
			o.Tokens = append(o.Tokens, webaccess.TokenListener{Listener: secured, OnLoopback: onLoopback(l.Listener)})
		}
		plain, scram := secured.Passwords()
		if plain != nil {
			o.Plain = append(o.Plain, plain)
		}
		for _, m := range scram {
			mechanisms[m] = true
		}
		sasl = sasl || strings.HasPrefix(l.Protocol, "SASL_")
	}
	for _, m := range []string{auth.ScramSHA256, auth.ScramSHA512} {
		// Where clients have no passwords at all, those that are set are for HTTP.
		if mechanisms[m] || !sasl {
			o.Mechanisms = append(o.Mechanisms, m)
		}
	}
	if len(o.Tokens) == 0 && n.takesSignedTokens() {
		n.log.Warn().Str("listener", v.InterBrokerListener()).Msg("the console and the schema registry accept no tokens, because only the " +
			"inter-broker listener does; for single sign-on, enable OAUTHBEARER on another listener: see docs/single-sign-on.md")
	}
	return webaccess.New(o)
}

// listenerAuthentication asks the listeners each time, so that HTTP follows a change as soon as the listeners apply it.
func (n *Node) listenerAuthentication(v *config.Values) func() webaccess.Welcome {
	forClients, brokers := n.forClients(v), v.InterBrokerListener()
	demandsLogin := func(l listener) bool { return n.security.listeners[l.Name].DemandsLogin() }
	return func() webaccess.Welcome {
		w := webaccess.Welcome{Logins: slices.ContainsFunc(n.clients, demandsLogin)}
		for _, l := range forClients {
			if !demandsLogin(l) {
				betweenBrokers := len(n.clients) > 1 && strings.EqualFold(l.Name, brokers)
				w.LocalStrangers = true
				w.Strangers = w.Strangers || !onLoopback(l.Listener) && !betweenBrokers
			}
		}
		return w
	}
}

// forClients are the listeners without one that was named for brokers.
func (n *Node) forClients(v *config.Values) []listener {
	const key = "inter.broker.listener.name"
	if !v.IsSet(key) || len(n.clients) == 1 {
		return n.clients
	}
	return slices.DeleteFunc(slices.Clone(n.clients), func(l listener) bool { return strings.EqualFold(l.Name, v.String(key)) })
}

// clearHTTP says who may speak HTTP where HTTPS is served, too: clients on this machine, and
// all if they could speak Kafka's protocol without TLS.
func (n *Node) clearHTTP(v *config.Values) func(remote net.Addr) bool {
	withTLS := func(l listener) bool { return strings.HasSuffix(l.Protocol, "SSL") }
	clearFromElsewhere := func(l listener) bool { return !withTLS(l) && !onLoopback(l.Listener) }
	if clients := n.forClients(v); !slices.ContainsFunc(clients, withTLS) || slices.ContainsFunc(clients, clearFromElsewhere) {
		return nil
	}
	return func(remote net.Addr) bool { return adminhttp.Loopback(remote.String()) }
}

// requiresHTTPS is http.tls.required. By default, http.address takes a password without TLS only where the schema registry does.
func (n *Node) requiresHTTPS(v *config.Values) bool {
	if required := optionalBool(v, httpTLSRequired); required != nil {
		return *required
	}
	return n.clearHTTP(v) != nil
}

// optionalBool returns nil if a setting without a fixed default is not set.
func optionalBool(v *config.Values, key string) *bool {
	if _, set := v.Lookup(key); !set {
		return nil
	}
	return new(v.Bool(key))
}
