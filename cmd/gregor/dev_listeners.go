package main

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/brokertest/launcher"
	"github.com/gregor-broker/gregor/config"
)

// devPortStep is the distance between the ports of two brokers.
const devPortStep = 100

// brokerPort returns the port of the broker with the index i.
func (d *devCluster) brokerPort(i int) launcher.Port {
	if len(d.brokerPorts) > 0 {
		return launcher.Port{Number: d.brokerPorts[i], Required: true}
	}
	port := d.port
	if port.Number != 0 {
		port.Number += devPortStep * i
	}
	return port
}

// bindHost is where the brokers and the schema registry listen. They are open to other machines only if --host
// is not a loopback address.
func bindHost(advertised string) string {
	if strings.EqualFold(advertised, "localhost") {
		return "localhost"
	}
	if ip, err := netip.ParseAddr(advertised); err == nil && ip.IsLoopback() {
		return advertised
	}
	return "0.0.0.0"
}

// bind binds the ports of the broker with the index i and returns their settings. It leaves alone what --override sets, except that an
// HTTP address belongs to the first broker.
func (d *devCluster) bind(ctx context.Context, ports *launcher.Ports, i int) ([]string, error) {
	settings, err := d.bindListeners(ctx, ports, i)
	if err != nil {
		return nil, err
	}
	httpAddress, ownHTTP := d.override("http.address")
	if i > 0 {
		if !ownHTTP || httpAddress != "" {
			settings = append(settings, "http.address=127.0.0.1:0")
		}
		return append(settings, "schema.registry.address="), nil
	}
	if _, own := d.override("schema.registry.address"); !own {
		bound, err := ports.Reserve(ctx, bindHost(d.host), d.registryPort)
		if err != nil {
			return nil, fmt.Errorf("schema registry: %w", err)
		}
		_, port, _ := net.SplitHostPort(bound[0])
		settings = append(settings, "schema.registry.address="+net.JoinHostPort(bindHost(d.host), port))
	}
	if !ownHTTP {
		bound, err := ports.Reserve(ctx, "127.0.0.1", d.httpPort)
		if err != nil {
			return nil, fmt.Errorf("HTTP: %w", err)
		}
		settings = append(settings, "http.address="+bound[0])
	}
	return settings, nil
}

// devListeners has the values of listeners and advertised.listeners, and the entries that they need in listener.security.protocol.map.
type devListeners struct {
	bound, advertised string
	protocols         []string
}

func (l *devListeners) add(bound, advertised string) {
	l.bound += "," + bound
	l.advertised += "," + advertised
}

// protocolMapWith returns the setting of --override, or else the default, with the entries that it lacks.
func (d *devCluster) protocolMapWith(entries []string) string {
	const key = "listener.security.protocol.map"
	protocols, _ := d.override(key)
	protocols = cmp.Or(protocols, config.BrokerKey(key).Default)
	for _, entry := range entries {
		if name, _, _ := strings.Cut(entry, ":"); !strings.Contains(protocols, name+":") {
			protocols += "," + entry
		}
	}
	return key + "=" + protocols
}

func (d *devCluster) bindListeners(ctx context.Context, ports *launcher.Ports, i int) (settings []string, _ error) {
	l, err := d.clientListeners(ctx, ports, i)
	if err != nil {
		return nil, err
	}
	if advertised, own := d.override("advertised.listeners"); own {
		l.advertised = advertised
	}
	if d.needsPrivateListener(l) {
		l.add(launcher.PrivateListener, launcher.PrivateListener)
		l.protocols = append(l.protocols, launcher.PrivateProtocol)
		settings = d.security.PrivateSettings()
		if d.security.ACLs || d.userSets("authorizer.class.name") { // Without an authorizer, the broker warns about super.users.
			superUsers, _ := d.override("super.users")
			settings = append(settings, strings.TrimSuffix(d.security.SuperUsersSetting()+";"+superUsers, ";"))
		}
	}
	if len(l.protocols) > 0 {
		settings = append(settings, d.protocolMapWith(l.protocols))
	}
	return append(settings, "listeners="+l.bound, "advertised.listeners="+l.advertised), nil
}

func (d *devCluster) clientListeners(ctx context.Context, ports *launcher.Ports, i int) (devListeners, error) {
	if listeners, own := d.override("listeners"); own {
		return devListeners{bound: listeners, advertised: d.advertise(listeners)}, nil
	}
	bound, err := ports.Reserve(ctx, bindHost(d.host), d.brokerPort(i))
	if err != nil {
		return devListeners{}, err
	}
	_, port, _ := net.SplitHostPort(bound[0])
	protocol, advertised := d.security.Protocol(), net.JoinHostPort(d.host, port)
	l := devListeners{bound: protocol + "://" + bound[0], advertised: protocol + "://" + advertised}
	if len(bound) > 1 {
		l.add(protocol+"6://"+bound[1], protocol+"6://"+advertised)
		l.protocols = append(l.protocols, protocol+"6:"+protocol)
	}
	if d.security.Enabled() && !d.security.ACLs {
		// The brokers use this listener. It also keeps the console and the schema registry open to this machine.
		const open = "PLAINTEXT://127.0.0.1:0"
		l.add(open, open)
	}
	return l, nil
}

// advertise returns advertised.listeners for the listeners of --override. All but the first get Kafka's default: their own host,
// or the machine's name in place of a wildcard address.
func (d *devCluster) advertise(listeners string) string {
	entries := strings.Split(strings.NewReplacer("//0.0.0.0:", "//:", "//[::]:", "//:").Replace(listeners), ",")
	name, _, _ := strings.Cut(entries[0], "://")
	entries[0] = name + "://" + net.JoinHostPort(d.brokerHost, "0") // 0 is the port that the broker binds
	return strings.Join(entries, ",")
}

// needsPrivateListener reports whether the brokers lack a way to each other. They use the listener PLAINTEXT unless the user has
// chosen another way, but ACLs would deny them access there.
func (d *devCluster) needsPrivateListener(l devListeners) bool {
	if d.userSets("inter.broker.listener.name") || d.userSets("security.inter.broker.protocol") {
		return false
	}
	hasPlaintext := slices.ContainsFunc(strings.Split(l.bound, ","), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "://")
		return strings.EqualFold(strings.TrimSpace(name), "PLAINTEXT")
	})
	return d.security.ACLs || d.nodes > 1 && !hasPlaintext
}

// listenerHost returns the host that the first listener of --override names, which its certificate may name too. It returns ""
// for a listener that clients reach under the default of --host.
func (d *devCluster) listenerHost() string {
	listeners, _ := d.override("listeners")
	first, _, _ := strings.Cut(listeners, ",")
	_, address, _ := strings.Cut(first, "://")
	host, _, _ := net.SplitHostPort(address) // the broker reports a malformed listener
	if host == "127.0.0.1" || net.ParseIP(host).IsUnspecified() {
		return ""
	}
	return host
}
