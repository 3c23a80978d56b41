package nodeauth

import (
	"context"
	"slices"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/metadata"
)

// The ways to pass as a node without CLUSTER_ACTION. They exist so that clusters which depend on them keep
// starting. docs/node-authorization.md lists them, and recommends CLUSTER_ACTION instead.

// passesAtOnce accepts this controller's own login, for which secure has set a.Node, and this controller's own key.
func (c Controller) passesAtOnce(a *secure.Admitted) bool {
	a.Node = a.Node || c.keysCount() && c.Certificates.SharesKey(a)
	return a.Node
}

// keysCount is false where the nodes authenticate by SASL as a super user. Such nodes need no other proof, and a key
// would turn any user who has a copy of it into a node.
func (c Controller) keysCount() bool {
	own, _ := c.Listener.OwnLogins()
	return !slices.ContainsFunc(own, c.isSuperUser)
}

// passesByCertificate accepts a certificate where none is asked for and User:ANONYMOUS would pass, the controllers'
// distinguished name, and the key of another controller. That key comes last, because asking a controller
// that is down takes seconds.
func (c Controller) passesByCertificate(ctx context.Context, a *secure.Admitted, client access.Client) bool {
	anonymous, name := clientAt(auth.Anonymous, a.RemoteAddr()), a.Certificate()
	switch {
	case a.AlsoAnonymous && c.isSuperUser(anonymous.Principal):
		a.Who = auth.Anonymous
	case a.AlsoAnonymous && c.hasClusterAction(anonymous):
		a.Node, a.While = true, func() bool { return c.hasClusterAction(anonymous) }
	case c.Certificates.SharesName(a) && len(c.brokersInNeedOf(name, client)) > 0:
		a.Node, a.While = true, func() bool { return len(c.brokersInNeedOf(name, client)) > 0 }
		c.Log.Info().Str("name", name).Stringer("client", a.RemoteAddr()).Msg("a connection passes as a node by the controllers' distinguished name")
	case c.keysCount() && c.Certificates.Has(ctx, a):
		a.Node = true
	default:
		return false
	}
	return true
}

// brokersInNeedOf lists the brokers that have the controllers' distinguished name and no permission for that name.
// Such a broker has nothing else to show: it serves no key before it has the metadata, and its key may have been
// renewed meanwhile. The name counts only while the cluster has such a broker.
func (c Controller) brokersInNeedOf(name string, client access.Client) []int32 {
	img := c.Image()
	if img == nil || c.Authorizer.DeniesByName(client, access.ClusterAction) {
		return nil
	}
	return img.BrokersGoingBy(name)
}

// WarnOfAdmittingName logs when the controllers' name begins to count, and when that ends. A broker that is long gone
// keeps the name valid, so a log line for each connection would come too late. await is the controller's Await.
func (c Controller) WarnOfAdmittingName(ctx context.Context, await func(context.Context, func(*metadata.Image) bool) error) {
	if c.Authorizer == nil || c.Certificates == nil {
		return
	}
	var told, brokers []int32
	var who auth.Principal
	changed := func(*metadata.Image) bool {
		var name string
		name, who = c.Certificates.OwnName()
		brokers = nil
		if client := (access.Client{Principal: who.String()}); name != "" && !c.hasClusterAction(client) {
			brokers = c.brokersInNeedOf(name, client)
		}
		return !slices.Equal(brokers, told)
	}
	for await(ctx, changed) == nil {
		if told = brokers; len(told) == 0 {
			c.Log.Info().Stringer("principal", who).Msg("the controllers' distinguished name no longer stands in for a right")
			continue
		}
		c.Log.Warn().Stringer("principal", who).Ints32("brokers", told).
			Msg("every trusted certificate with the controllers' distinguished name can change all metadata, as these brokers may need that name: " +
				"restart them with a name that has CLUSTER_ACTION, and unregister those that are gone (docs/node-authorization.md)")
	}
}
