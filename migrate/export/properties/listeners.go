package properties

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"math"
	"net"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/config"
)

const (
	controllerMechanism  = "sasl.mechanism.controller.protocol"
	interBrokerMechanism = "sasl.mechanism.inter.broker.protocol"
)

// Voter returns where the other nodes reach a controller, or nil if the node has no controller listener.
func Voter(v *config.Values) (*config.Voter, error) {
	listeners, err := v.AdvertisedControllers()
	if err != nil || len(listeners) == 0 {
		return nil, err
	}
	voters, err := v.Voters()
	if i := slices.IndexFunc(voters, func(o config.Voter) bool { return o.ID == v.NodeID() }); i >= 0 {
		return &voters[i], nil
	}
	voter := &config.Voter{ID: v.NodeID(), Host: listeners[0].Host, Port: listeners[0].Port}
	if net.ParseIP(voter.Host).IsUnspecified() {
		voter.Host = ""
	}
	return voter, err
}

// network is the node's listeners while they are completed.
type network struct {
	bound, advertised []config.Listener
	protocols         map[string]string
	// user authenticates on the added listeners.
	user string
}

// connectNodes writes the listeners and a static quorum. A single gregor node needs neither a controller listener nor an inter-broker
// listener, but Kafka connects to itself on both.
func (f *File) connectNodes() error {
	v := f.node.Config
	bound, err1 := v.Listeners()
	advertised, err2 := v.AdvertisedListeners()
	protocols, err3 := v.SecurityProtocols()
	if err := errors.Join(err1, err2, err3); err != nil {
		return err
	}
	for i := range advertised {
		advertised[i].Host = v.AdvertisedHost(advertised[i].Host)
	}
	n := &network{bound: bound, advertised: advertised, protocols: protocols, user: "node-" + rand.Text()}
	controller := strings.ToUpper(cmp.Or(cmp.Or(v.List("controller.listener.names")...), "CONTROLLER"))
	voters := f.node.Voters
	lacksListener := v.HasRole("controller") && !n.binds(controller)
	switch {
	case lacksListener && !f.node.Alone:
		return fmt.Errorf("Kafka's controllers need a controller listener. Add %s://HOST:PORT to listeners, and its protocol to listener.security.protocol.map", controller)
	case lacksListener:
		l := f.addLoopback(n, controller, controllerMechanism)
		f.values["controller.listener.names"] = controller
		voters = []config.Voter{{ID: v.NodeID(), Host: l.Host, Port: l.Port}}
	case protocols[controller] == "":
		return fmt.Errorf("Kafka needs the protocol of the controller listener %s. Add it to listener.security.protocol.map", controller)
	case len(voters) > 1 && strings.HasPrefix(protocols[controller], "SASL_") && strings.HasPrefix(strings.ToUpper(v.String(controllerMechanism)), "SCRAM"):
		return errors.New("Kafka's controllers cannot form a quorum with SCRAM. Give the controller listener of all nodes the mechanism PLAIN, or client certificates")
	default:
		f.checkNodePrincipal(controller, protocols[controller], controllerMechanism)
	}
	if name := v.InterBrokerListener(); f.node.Alone && (lacksListener || !n.binds(name) || !f.canConnect(name, protocols[name])) {
		l := f.addLoopback(n, "LOOPBACK", interBrokerMechanism)
		n.advertised = append(n.advertised, l)
		f.values["inter.broker.listener.name"] = l.Name
		delete(f.values, "security.inter.broker.protocol")
	} else if v.HasRole("broker") {
		f.checkNodePrincipal(name, protocols[name], interBrokerMechanism)
	}
	f.writeNetwork(n, controller, voters)
	return nil
}

func (f *File) writeNetwork(n *network, controller string, voters []config.Voter) {
	var quorum, protocols []string
	for _, voter := range voters {
		quorum = append(quorum, fmt.Sprintf("%d@%s", voter.ID, voter.Address()))
		if voter.ID == f.node.Config.NodeID() {
			n.advertised = append(n.advertised, config.Listener{Name: controller, Host: voter.Host, Port: voter.Port})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(n.protocols)) {
		protocols = append(protocols, name+":"+n.protocols[name])
	}
	f.values["controller.quorum.voters"] = strings.Join(quorum, ",")
	f.values["listener.security.protocol.map"] = strings.Join(protocols, ",")
	f.values["listeners"] = formatListeners(n.bound)
	f.values["advertised.listeners"] = formatListeners(n.advertised)
}

func formatListeners(listeners []config.Listener) string {
	var entries []string
	for _, l := range listeners {
		entries = append(entries, l.Name+"://"+l.Address())
	}
	return strings.Join(entries, ",")
}

func (n *network) binds(name string) bool {
	return slices.ContainsFunc(n.bound, func(l config.Listener) bool { return l.Name == name })
}

func (f *File) canConnect(listener, protocol string) bool {
	_, err := secure.NewDialer(f.node.Config, listener, protocol, interBrokerMechanism, nil)
	return err == nil
}

// addLoopback adds a listener that only the node itself uses. On a secured node, the listener requires a new random password.
func (f *File) addLoopback(n *network, name, mechanismKey string) config.Listener {
	for n.binds(name) {
		name += "2"
	}
	l := config.Listener{Name: name, Host: "127.0.0.1", Protocol: "PLAINTEXT"}
	n.chooseFreePort(&l)
	if f.hasAuthorizer() || slices.ContainsFunc(n.bound, func(l config.Listener) bool { return l.Protocol != "PLAINTEXT" }) {
		l.Protocol = "SASL_PLAINTEXT"
		prefix := "listener.name." + strings.ToLower(name) + "."
		f.values[mechanismKey] = auth.Plain
		f.values[prefix+"sasl.enabled.mechanisms"] = auth.Plain
		f.values[prefix+"plain.sasl.jaas.config"] = fmt.Sprintf("%s required username=%q password=%q user_%[2]s=%[3]q;", auth.LoginModule(auth.Plain), n.user, rand.Text())
		if users := f.values["super.users"]; !strings.Contains(users, n.user) {
			f.values["super.users"] = strings.TrimPrefix(users+";User:"+n.user, ";")
		}
	}
	n.bound = append(n.bound, l)
	n.protocols[name] = l.Protocol
	f.warn("Kafka connects to itself, so it gets the additional listener %s://%s (%s).", name, l.Address(), l.Protocol)
	return l
}

// chooseFreePort takes the first free port above the node's other ports.
func (n *network) chooseFreePort(l *config.Listener) {
	const lastPrivileged, attempts = 1023, 100
	l.Port = lastPrivileged
	for _, other := range n.bound {
		if other.Port < math.MaxUint16-attempts {
			l.Port = max(l.Port, other.Port)
		}
	}
	for range attempts {
		l.Port++
		if probe, err := net.Listen("tcp", l.Address()); err == nil {
			probe.Close()
			return
		}
	}
}
