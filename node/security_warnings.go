package node

import (
	"strings"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/node/internal/users"
)

// warnOfIneffectiveSecurity warns at each start of settings that seem to restrict access but do not.
func (n *Node) warnOfIneffectiveSecurity(v *config.Values, listeners []config.Listener) {
	warn := func(key, text string) {
		n.log.Warn().Str("key", key).Str("from", v.Origin(key).String()).Msg(text)
	}
	var open []string // where nobody has to say who he is
	withTLS := false
	for _, l := range listeners {
		anonymous := servesUnauthenticated(v, l.Name, l.Protocol)
		if anonymous && !onLoopback(l) {
			open = append(open, l.Name)
		}
		withTLS = withTLS || strings.HasSuffix(l.Protocol, "SSL")
		const certificates = "ssl.client.auth"
		if l.Protocol != "SASL_SSL" || strings.EqualFold(v.String(certificates), "none") || v.String(certificates) == "" {
			continue
		}
		if _, own := v.OfListener(l.Name, "", certificates); !own {
			warn(certificates, "listener "+l.Name+" asks clients for no certificate, as it has SASL; listener.name."+strings.ToLower(l.Name)+"."+certificates+" makes it")
		}
	}
	protocols, _ := v.SecurityProtocols() // the start has checked them
	for _, name := range v.List("controller.listener.names") {
		withTLS = withTLS || strings.HasSuffix(protocols[strings.ToUpper(name)], "SSL") // a broker shows its key there
	}
	if v.IsSet("ssl.keystore.location") && !withTLS {
		warn("ssl.keystore.location", "has no effect: no listener speaks TLS, see listener.security.protocol.map")
	}
	if n.access == nil {
		if v.Bool(anonymousChanges) {
			warn(anonymousChanges, "any client that reaches the schema registry may change and delete schemas")
		}
		if v.IsSet("super.users") {
			warn("super.users", "only decides who may run gregor follow, tier and topic undelete from another machine: all other requests are allowed, as authorizer.class.name has no value")
		}
		for _, key := range []string{"allow.everyone.if.no.acl.found", "create.acls"} {
			if v.IsSet(key) {
				warn(key, "has no effect: all requests are allowed, as authorizer.class.name has no value")
			}
		}
		return
	}
	for user := range strings.SplitSeq(v.String("super.users"), ";") {
		user = strings.TrimSpace(user)
		name := strings.TrimPrefix(user, "User:")
		switch kind, _, _ := strings.Cut(user, ":"); {
		case kind != "User" && strings.EqualFold(kind, "User"):
			warn("super.users", user+" matches no client: a principal begins with User: in just this spelling")
		case strings.Contains(name, "User:"):
			warn("super.users", user+" is one name: a semicolon stands between users")
		case auth.MisspeltName(name):
			warn("super.users", user+": no certificate has this name. Write it as the audit log does, without quotes or blanks between its parts, and double each backslash in a file")
		}
	}
	if v.Bool("allow.everyone.if.no.acl.found") {
		warn("allow.everyone.if.no.acl.found", "all users have full access to resources that have no ACL")
	}
	if n.access.IsSuperUser(auth.Anonymous.String()) && len(open) > 0 {
		warn("super.users", "any client that reaches listener "+strings.Join(open, " or ")+" may do everything, as "+auth.Anonymous.String()+" is a super user")
	}
}

// servesUnauthenticated reports whether a listener accepts clients without authentication.
func servesUnauthenticated(v *config.Values, listener, protocol string) bool {
	asks, _ := v.ForListener(listener, "ssl.client.auth")
	return protocol == "PLAINTEXT" || protocol == "SSL" && !strings.EqualFold(asks, "required")
}

// onLoopback reports whether only this machine reaches a listener.
func onLoopback(l config.Listener) bool { return config.IsLoopback(l.Host) }

// warnOfMissingUsers tells of listeners whose passwords are all in the metadata, while that has none.
func (n *Node) warnOfMissingUsers(v *config.Values) {
	// The active controller may be another node, which has yet to store the users of users.dir.
	if dir := v.String("users.dir"); len(n.controller.Image().Scram().IDs()) > 0 || dir != "" && users.InDir(dir) {
		return
	}
	for name, l := range n.security.listeners {
		if plain, scram := l.Passwords(); len(plain) == 0 && len(scram) > 0 {
			n.log.Warn().Str("listener", name).Msg("the cluster has no SCRAM user, so no client can authenticate with a password. Add one over another listener, " +
				"or stop a controller and run: gregor format -g -c FILE --add-scram '" + scram[0] + "=[name=NAME,password=PASSWORD]'")
		}
	}
}
