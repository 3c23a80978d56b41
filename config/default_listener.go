package config

import (
	"net"
	"net/netip"
	"slices"
	"strings"
)

// IsLoopback reports whether a host name or an address stands for this machine alone.
func IsLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return strings.EqualFold(host, "localhost") || err == nil && ip.IsLoopback()
}

// defaultOf returns the value of a key that is not set. The default listener follows advertised.listeners: a broker that tells its
// clients to connect to their own machine accepts no other machine.
func (l *layers) defaultOf(k *Key) Value {
	if k.Name != "listeners" {
		return brokerDefaults()[k.Name]
	}
	listeners, _ := parse(TypeList, "PLAINTEXT://"+net.JoinHostPort(l.defaultListenerHost(), "9092")) // every text is a list
	return listeners
}

func (l *layers) defaultListenerHost() string {
	if host, _, set := l.lookup("listeners.default.host"); set {
		return strings.Trim(host.Raw, "[]")
	}
	advertised, _, _ := l.lookup("advertised.listeners")
	for _, entry := range advertised.list {
		m := endpoint.FindStringSubmatch(entry)
		switch {
		case m == nil || !strings.EqualFold(strings.TrimSpace(m[1]), "PLAINTEXT"):
		case !IsLoopback(m[2]):
			return ""
		case !slices.Contains([]string{"localhost", "127.0.0.1", "::1"}, strings.ToLower(m[2])):
			return m[2] // such as 127.0.0.2, which a listener on localhost would not serve
		}
	}
	return "localhost"
}
