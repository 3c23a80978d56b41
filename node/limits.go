package node

import (
	"context"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/broker"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
)

// limitConnections gives the server the limits of connections as they are now.
func (n *Node) limitConnections(ctx context.Context, v *config.Values) error {
	n.server.SetPipelining(v.Bool("request.pipelining.enable"))
	l := broker.ConnectionLimits{
		Most: unlimited(v.Int("max.connections")), Rate: unlimited(v.Int("max.connection.creation.rate")),
		PerIP: unlimited(v.Int("max.connections.per.ip")), Listeners: map[string]broker.ListenerLimits{},
	}
	for _, name := range v.Overridden() {
		// Only what is set for the listener: the rest is the broker's, for all together.
		of := func(key string) int {
			text, ok := v.OfListener(name, "", key)
			limit, err := strconv.Atoi(strings.TrimSpace(text))
			if !ok || err != nil { // the rules of the configuration let only numbers in
				return 0
			}
			return unlimited(limit)
		}
		l.Listeners[name] = broker.ListenerLimits{Most: of("max.connections"), Rate: of("max.connection.creation.rate")}
	}
	byAddr, unknown, err := connectionOverrides(ctx, v, n.log)
	if err != nil {
		return err
	}
	l.ByAddr, n.unknownHosts = byAddr, unknown
	n.server.Limit(l)
	return nil
}

// limitsAddresses reports whether some address has a limit on its connections.
func limitsAddresses(v *config.Values) bool {
	return unlimited(v.Int("max.connections.per.ip")) != 0 || v.String("max.connections.per.ip.overrides") != ""
}

// lookupTime bounds how long the hosts in the configuration are looked up.
const lookupTime = 5 * time.Second

// lookupPause is the time before hosts are looked up again that were not found.
const lookupPause = time.Minute

// connectionOverrides looks up the hosts of max.connections.per.ip.overrides. unknown says
// that some could not be looked up, and limit nobody for now.
func connectionOverrides(ctx context.Context, v *config.Values, log zerolog.Logger) (_ map[netip.Addr]int, unknown bool, _ error) {
	const key = "max.connections.per.ip.overrides"
	overrides, err := v.ConnectionOverrides()
	if err != nil {
		return nil, false, at(v, key, err)
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTime)
	defer cancel()
	out := map[netip.Addr]int{}
	for _, o := range overrides {
		addrs, err := net.DefaultResolver.LookupNetIP(ctx, "ip", o.Host)
		if err != nil {
			log.Warn().Err(err).Str("key", key).Str("host", o.Host).Msg("cannot resolve the host; its connection limit override is ignored")
			unknown = true
			continue
		}
		for _, a := range addrs {
			out[a.Unmap()] = o.Limit
		}
	}
	return out, unknown, nil
}

// unlimited turns Kafka's highest number, which stands for no limit, into 0, and
// Kafka's 0, which allows none, into -1.
func unlimited(n int) int {
	switch {
	case n >= 1<<31-1:
		return 0
	case n == 0:
		return -1
	}
	return n
}

// followLimits has the logs and the server take up limits that the cluster changes.
func (n *Node) followLimits(v *config.Values) func(*metadata.Delta, *metadata.Image) {
	return func(d *metadata.Delta, _ *metadata.Image) {
		if len(d.Configs) == 0 {
			return
		}
		n.logs.SetProducerIDExpiration(v.Int64("producer.id.expiration.ms"))
		select {
		case n.limitsChanged <- struct{}{}:
		default: // it will look at the newest
		}
	}
}

// adaptLimits changes the limits of connections when the cluster does. Looking up hosts may
// take long, so the metadata does not wait for it.
func (n *Node) adaptLimits(v *config.Values) {
	for {
		var again <-chan time.Time
		if n.unknownHosts {
			again = time.After(lookupPause)
		}
		select {
		case <-again:
		case <-n.limitsChanged:
		case <-n.ctx.Done():
			return
		}
		if err := n.limitConnections(n.ctx, v); err != nil {
			n.log.Warn().Err(err).Msg("cannot apply the new connection limits; keeping the previous ones")
		}
	}
}
