package node

import (
	"context"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node/internal/nodeauth"
	"github.com/gregor-broker/gregor/node/internal/users"
)

// security is how this node's listeners are secured, and how it connects to those of
// other nodes.
type security struct {
	listeners map[string]*secure.Listener
	watcher   *secure.Watcher
	// toBrokers and toControllers reach the listeners of other nodes. A separate controller dials no broker.
	toBrokers, toControllers dial
	// nodes tells the certificates of nodes at the controllers' port; nil without TLS.
	nodes *secure.NodeCertificates
	// certificate is metadata.Registration's.
	certificate string
	// members are the addresses that this node's member of the metadata store knows, once it runs.
	members atomic.Pointer[func() []string]
	// early has the SCRAM credentials and the ACLs that count until there is metadata.
	early users.Early
	// aclLimits says with which ACLs this node cannot run.
	aclLimits metadata.ACLLimits
	// tokenSecret is delegation.token.secret.key; without it there are no tokens.
	tokenSecret string
	// image is the metadata, once there is any.
	image atomic.Pointer[func() *metadata.Image]
}

// dial is net.Dialer's DialContext, or what takes its place.
type dial func(ctx context.Context, network, address string) (net.Conn, error)

// secureListeners reads what the configuration says of each listener.
func (n *Node) secureListeners(v *config.Values) error {
	s := n.security
	s.tokenSecret = v.String("delegation.token.secret.key")
	all, err := v.Listeners()
	if err != nil {
		return at(v, "listeners", err)
	}
	var secured []*secure.Listener
	names := upper(v.List("controller.listener.names"))
	for _, l := range all {
		o := secure.Options{Scram: s.scram, ClusterID: s.clusterID, Log: n.log, Nodes: names[l.Name]}
		o.Brokers = strings.EqualFold(l.Name, v.InterBrokerListener()) && !n.quorum.alone()
		o.ClearToo = o.Nodes && v.Bool(nodeauth.AcceptPlaintext)
		own, err := secure.NewListener(v, l.Name, l.Protocol, o)
		if err != nil {
			return atListener(v, l.Name, err)
		}
		if own != nil {
			s.listeners[l.Name] = own
			secured = append(secured, own)
		}
	}
	for _, l := range all {
		names[l.Name] = true
	}
	protocols, _ := v.SecurityProtocols() // Listeners has checked them
	for _, name := range v.Overridden() {
		// A node that is only a controller may share its file with the brokers.
		ofBrokers := !n.quorum.broker && protocols[strings.ToUpper(name)] != ""
		if !names[strings.ToUpper(name)] && !ofBrokers {
			n.log.Warn().Str("listener", name).Msg("the configuration has keys for a listener that does not exist")
		}
	}
	n.warnOfIneffectiveSecurity(v, all)
	if err := s.listeners[strings.ToUpper(v.InterBrokerListener())].CheckOwnCertificate(); err != nil && !n.quorum.alone() {
		n.log.Warn().Str("listener", v.InterBrokerListener()).Msg(err.Error())
	}
	s.toBrokers, s.toControllers = n.network.DialContext, n.network.DialContext
	if n.quorum.broker {
		d, err := n.dialer(v, v.InterBrokerListener(), "sasl.mechanism.inter.broker.protocol")
		if err != nil {
			return err
		}
		if d != nil {
			s.toBrokers = d.DialContext
		}
	}
	if names := v.List("controller.listener.names"); len(names) > 0 {
		d, err := n.dialer(v, names[0], "sasl.mechanism.controller.protocol")
		if err != nil {
			return err
		}
		if d != nil {
			s.toControllers = d.DialContext
			if n.quorum.listener == nil {
				s.certificate = d.Certificate()
			}
		}
	}
	if err := n.secureQuorum(v); err != nil {
		return err
	}
	s.watcher = secure.NewWatcher(secured, n.log)
	if len(secured) > 0 {
		n.background.Go(func() { s.watcher.Run(n.ctx) })
	}
	return nil
}

// secureQuorum prepares the controllers' port to know other nodes.
func (n *Node) secureQuorum(v *config.Values) error {
	q := n.quorum
	if q.listener == nil {
		return nil
	}
	others := slices.Concat(slices.Collect(maps.Values(q.members)), q.contacts, q.dial)
	others = slices.DeleteFunc(others, func(address string) bool { return address == q.address })
	l := n.security.listeners[q.listener.Name]
	if n.security.nodes = l.NodeCertificates(others); n.security.nodes != nil {
		n.security.nodes.Registered = n.otherControllers
	}
	if err := l.CheckOwnCertificate(); err != nil && len(others) > 0 {
		return atListener(v, l.Name, err)
	}
	if v.Bool(nodeauth.AcceptPlaintext) {
		n.log.Warn().Msg(nodeauth.AcceptPlaintext + " is set: any client that reaches the controllers' port can change the cluster. Remove it when all nodes have a controller listener with TLS or SASL")
	}
	return nil
}

// otherControllers are the addresses that the metadata has. The store knows its members earlier:
// after a stop of all nodes there is no metadata before they have met.
func (n *Node) otherControllers() (addresses []string) {
	if members := n.security.members.Load(); members != nil {
		addresses = (*members)()
	}
	if image := n.security.image.Load(); image != nil {
		for _, c := range (*image)().Controllers() {
			if c.ID != n.id {
				addresses = append(addresses, net.JoinHostPort(c.Host, strconv.Itoa(int(c.Port))))
			}
		}
	}
	slices.Sort(addresses)
	return slices.DeleteFunc(slices.Compact(addresses), func(address string) bool { return address == n.quorum.address })
}

// nodeLogins is handler.Broker's NodeLogins.
func (s *security) nodeLogins() map[string][]string {
	logins := map[string][]string{}
	for name, l := range s.listeners {
		if principals, withSASL := l.OwnLogins(); withSASL {
			logins[name] = principals
		}
	}
	return logins
}

func (s *security) isPlainUser(user string) bool {
	for _, l := range s.listeners {
		plain, _ := l.Passwords()
		if _, known := plain[user]; known {
			return true
		}
	}
	return false
}

// dialNode reaches another node at the address where it is asked: a controller's own
// port, or a broker's listener for brokers.
func (n *Node) dialNode(ctx context.Context, network, address string) (net.Conn, error) {
	if !n.quorum.broker || isControllerAddress(n.controller.Image(), address) {
		return n.security.toControllers(ctx, network, address)
	}
	return n.security.toBrokers(ctx, network, address)
}

// atListener names the place of the key that an error of package secure is about.
func atListener(v *config.Values, listener string, err error) error {
	key, cause := secure.KeyOf(err)
	if key == "" {
		key = "listeners"
	}
	if own := "listener.name." + strings.ToLower(listener) + "." + key; v.IsSet(own) {
		key = own
	}
	return at(v, key, cause)
}

// scram finds the credential of a user in the metadata.
func (s *security) scram(mechanism, user string, token bool) *auth.ScramCredential {
	img := s.loadedOrEarlyImage()
	if token {
		return s.token(mechanism, user, img)
	}
	id := metadata.ScramID{User: user, Mechanism: metadata.ScramSHA256}
	if mechanism == auth.ScramSHA512 {
		id.Mechanism = metadata.ScramSHA512
	}
	c := img.Scram().Get(id)
	if c == nil {
		return nil
	}
	return &auth.ScramCredential{Iterations: int(c.Iterations), Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey}
}

// token is the credential of a delegation token that is still good.
func (s *security) token(mechanism, id string, img *metadata.Image) *auth.ScramCredential {
	t := img.Tokens().Get(id)
	if t == nil || s.tokenSecret == "" {
		return nil
	}
	owner, err := auth.ParsePrincipal(t.Owner)
	expires := time.UnixMilli(t.Expires)
	if err != nil || !time.Now().Before(expires) {
		return nil
	}
	owner.ByToken = true
	return auth.TokenCredential(mechanism, s.tokenSecret, id, auth.Identity{Principal: owner, Expires: expires})
}

// sweepTokens deletes tokens that have expired, while this node is the controller.
func (n *Node) sweepTokens(every time.Duration) {
	for backoff.Sleep(n.ctx, every) == nil {
		img := n.controller.Image()
		if img.ControllerID() != n.id {
			continue
		}
		now := time.Now().UnixMilli()
		var expired []metadata.TokenChange
		for _, t := range img.Tokens().All() {
			if t.Expires <= now {
				expired = append(expired, metadata.TokenChange{ID: t.ID, Now: now, Sweep: true})
			}
		}
		if len(expired) == 0 {
			continue
		}
		if _, err := n.controller.ChangeTokens(n.ctx, expired); err != nil && n.ctx.Err() == nil {
			n.log.Warn().Err(err).Msg("cannot remove expired delegation tokens")
		}
	}
}

func (s *security) clusterID() string {
	if image := s.image.Load(); image != nil {
		return (*image)().ClusterID
	}
	return ""
}

// loadedImage is nil until this node has the metadata.
func (s *security) loadedImage() *metadata.Image {
	if image := s.image.Load(); image != nil {
		if img := (*image)(); img.ClusterID != "" {
			return img
		}
	}
	return nil
}

func (s *security) loadedOrEarlyImage() *metadata.Image {
	if img := s.loadedImage(); img != nil {
		return img
	}
	return s.early.Image()
}

// know gives the listeners the metadata.
func (s *security) know(image func() *metadata.Image) { s.image.Store(&image) }

// dialer reaches other nodes by a listener of theirs, nil where that is in clear.
// mechanismKey names the SASL mechanism between them.
func (n *Node) dialer(v *config.Values, listener, mechanismKey string) (*secure.Dialer, error) {
	protocols, err := v.SecurityProtocols()
	if err != nil {
		return nil, at(v, "listener.security.protocol.map", err)
	}
	protocol := protocols[strings.ToUpper(listener)]
	if protocol == "" || protocol == "PLAINTEXT" {
		return nil, nil
	}
	d, err := secure.NewDialer(v, listener, protocol, mechanismKey, n.security.listeners[strings.ToUpper(listener)])
	if err != nil {
		return nil, atListener(v, listener, err)
	}
	d.Log = n.log
	d.ClearToo = upper(v.List("controller.listener.names"))[strings.ToUpper(listener)] && v.Bool(nodeauth.AcceptPlaintext)
	return d, nil
}
