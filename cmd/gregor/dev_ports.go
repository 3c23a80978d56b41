package main

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/gregor-broker/gregor/internal/defaultport"
)

// devPort is the value of a flag for a port. 0 stands for any free port.
type devPort struct {
	number int
	// required means that the user named the port, so that no other port may replace it.
	required bool
}

// boundSockets binds a broker's ports before the broker's configuration is built, and hands the sockets to the broker.
// No port is released in between, so no other process can take it.
type boundSockets struct {
	net.Dialer
	config net.ListenConfig
	unused map[string]net.Listener
}

// Listen returns the socket that is bound to the address, or else binds the address.
func (s *boundSockets) Listen(ctx context.Context, network, address string) (net.Listener, error) {
	if l, ok := s.unused[address]; ok {
		delete(s.unused, address)
		return l, nil
	}
	return s.config.Listen(ctx, network, address)
}

func (s *boundSockets) closeUnused() {
	for _, l := range s.unused {
		_ = l.Close()
	}
	s.unused = nil
}

// bindAttempts bounds the search for a port that is free on both loopback addresses.
const bindAttempts = 20

// bind binds a port, or a free one in place of a default port that is in use. It returns the bound addresses.
func (s *boundSockets) bind(ctx context.Context, host string, port devPort) (addresses []string, err error) {
	for range bindAttempts {
		if addresses, err = s.bindOnce(ctx, host, port); err == nil || port.required && port.number != 0 {
			break
		}
		port.number = 0
	}
	return addresses, err
}

// bindOnce binds both loopback addresses for localhost, because some clients try only one of them.
func (s *boundSockets) bindOnce(ctx context.Context, host string, port devPort) ([]string, error) {
	listen := s.config.Listen
	if port.number != 0 && !port.required {
		listen = defaultport.Guard(listen)
	}
	both := host == "localhost"
	if both {
		host = "127.0.0.1"
	}
	first, err := listen(ctx, "tcp", net.JoinHostPort(host, strconv.Itoa(port.number)))
	if err != nil {
		return nil, err
	}
	bound := strconv.Itoa(first.Addr().(*net.TCPAddr).Port)
	addresses := []string{net.JoinHostPort(host, bound)}
	if s.unused == nil {
		s.unused = map[string]net.Listener{}
	}
	if both {
		address := net.JoinHostPort("::1", bound)
		if second, err := listen(ctx, "tcp", address); err == nil {
			addresses, s.unused[address] = append(addresses, address), second
		} else if s.hasIPv6(ctx) {
			_ = first.Close()
			return nil, err
		}
	}
	s.unused[addresses[0]] = first
	return addresses, nil
}

func (s *boundSockets) hasIPv6(ctx context.Context) bool {
	l, err := s.config.Listen(ctx, "tcp", "[::1]:0")
	return err == nil && l.Close() == nil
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

// override returns what --override says about a key.
func (d *devCluster) override(key string) (value string, found bool) {
	for _, o := range d.flags.overrides {
		if k, v, _ := strings.Cut(o, "="); strings.TrimSpace(k) == key {
			value, found = strings.TrimSpace(v), true
		}
	}
	return value, found
}

// bind binds the ports of broker i+1 and returns their settings. It leaves alone what --override sets, except that an
// HTTP address belongs to the first broker.
func (d *devCluster) bind(ctx context.Context, sockets *boundSockets, i int) ([]string, error) {
	settings, err := d.bindListeners(ctx, sockets, i)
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
		bound, err := sockets.bind(ctx, bindHost(d.host), d.registryPort)
		if err != nil {
			return nil, fmt.Errorf("schema registry: %w", err)
		}
		_, port, _ := net.SplitHostPort(bound[0])
		settings = append(settings, "schema.registry.address="+net.JoinHostPort(bindHost(d.host), port))
	}
	if !ownHTTP {
		bound, err := sockets.bind(ctx, "127.0.0.1", d.httpPort)
		if err != nil {
			return nil, fmt.Errorf("HTTP: %w", err)
		}
		settings = append(settings, "http.address="+bound[0])
	}
	return settings, nil
}

// devPortStep is the distance between the ports of two brokers.
const devPortStep = 100

func (d *devCluster) bindListeners(ctx context.Context, sockets *boundSockets, i int) (settings []string, _ error) {
	unlessOverridden := func(key, value string) {
		if _, own := d.override(key); !own {
			settings = append(settings, key+"="+value)
		}
	}
	if listeners, own := d.override("listeners"); own {
		name, _, _ := strings.Cut(listeners, "://")
		unlessOverridden("advertised.listeners", name+"://"+net.JoinHostPort(d.host, "0")) // 0 is the port that the broker binds
		return settings, nil
	}
	port := d.port
	if port.number != 0 {
		port.number += devPortStep * i
	}
	bound, err := sockets.bind(ctx, bindHost(d.host), port)
	if err != nil {
		return nil, err
	}
	_, number, _ := net.SplitHostPort(bound[0])
	protocol := "PLAINTEXT"
	if len(d.users) > 0 {
		protocol = "SASL_PLAINTEXT"
	}
	listeners, advertised := protocol+"://"+bound[0], protocol+"://"+net.JoinHostPort(d.host, number)
	if len(bound) > 1 {
		listeners += "," + protocol + "6://" + bound[1]
		advertised += "," + protocol + "6://" + net.JoinHostPort(d.host, number)
		unlessOverridden("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,"+protocol+"6:"+protocol)
	}
	if len(d.users) > 0 {
		// The brokers use this listener. It also lets launchers on this machine call /test without credentials.
		const open = ",PLAINTEXT://127.0.0.1:0"
		listeners, advertised = listeners+open, advertised+open
	}
	unlessOverridden("advertised.listeners", advertised)
	return append(settings, "listeners="+listeners), nil
}
