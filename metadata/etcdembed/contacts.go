package etcdembed

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/internal/backoff"
)

const (
	// searchPause is the time between two rounds of questions while a server waits for a majority, and contactPause afterwards.
	searchPause  = 250 * time.Millisecond
	contactPause = 5 * time.Second
)

// contacts asks the controllers that the configuration names who they are. One goroutine uses it at a time.
type contacts struct {
	o      *Options
	routes *routes
	// foreign has the addresses at which another cluster has responded, and dialing is what was logged last.
	foreign map[string]bool
	dialing map[string]string
}

// ask returns the responses of the other members of this cluster, and logs the controllers of other clusters.
func (c *contacts) ask(ctx context.Context, addresses []string) (ours []memberResponse) {
	server := c.routes.server
	for i, a := range askAll(ctx, c.o, addresses) {
		switch address := addresses[i]; {
		case a.members == nil, a.status.URL == c.o.url(c.o.Members[c.o.Name]):
		// All nodes that began without a controller listener have the same cluster id in etcd, and the same member id.
		case a.cluster == server.Cluster().ID().String() && a.status.ID != server.MemberID():
			delete(c.foreign, address)
			ours = append(ours, a)
		case !c.foreign[address] && slices.Contains(c.routes.configured, address):
			c.foreign[address] = true
			c.o.Log.Error().Str("address", address).Str("hint", twoClustersHint).Msg("a controller that the configuration names belongs to another cluster")
		}
	}
	return ours
}

const twoClustersHint = "correct the address if it is wrong. Otherwise there are two clusters: stop the nodes of the cluster that you do not need, " +
	"and start them on empty directories with metadata.etcd.form.with.all.voters=true and controller.quorum.auto.join.enable=true"

// locate learns the members' addresses from the configured controllers, at the former addresses, and from the members that are located already.
func (c *contacts) locate(ctx context.Context) {
	addresses := slices.Concat(c.routes.addresses(), c.routes.configured, c.routes.former)
	slices.Sort(addresses)
	for _, a := range c.ask(ctx, slices.Compact(addresses)) {
		c.routes.learn(a)
	}
}

// search locates the members until ctx ends.
func (c *contacts) search(ctx context.Context) {
	for c.logWaiting(); backoff.Sleep(ctx, searchPause) == nil; c.logWaiting() {
		c.locate(ctx)
	}
}

// logWaiting says where the stored voters are dialed, whenever that changes.
func (c *contacts) logWaiting() {
	dialing, urls := map[string]string{}, c.routes.urls()
	for _, m := range c.routes.peers() {
		if !m.IsLearner {
			dialing[cmp.Or(m.Name, m.ID.String())] = cmp.Or(addressOf(urls[m.ID]), "not found yet")
		}
	}
	if maps.Equal(dialing, c.dialing) {
		return
	}
	c.dialing = dialing
	event := c.o.Log.Info().Str("member", c.o.Name).Interface("voters", dialing).Strs("configured", c.routes.configured)
	if c.routes.moved.Load() && c.routes.former == nil {
		event.Str("hint", "this node's address has changed and its directory may be a copy, so it looks for the voters only through the configured controllers. "+
			"List the others at the addresses where they run now. "+copyHint)
	}
	event.Msg("waiting for a majority of the controllers")
}

const copyHint = "To use a copy of one node's directory on its own, run gregor metadata start-over --brokers ID"

// watch looks for another cluster at the configured addresses that no member has announced, until ctx ends.
func (c *contacts) watch(ctx context.Context) {
	if others := c.routes.addresses(); len(c.routes.configured) == 0 && len(others) > 0 {
		c.o.Log.Warn().Strs("voters", others).Msg("the configuration names no other controller; add them, or this node cannot rejoin after it has lost its disk")
	}
	for len(c.routes.configured) > 0 {
		c.ask(ctx, slices.DeleteFunc(slices.Clone(c.routes.configured), c.routes.isAnnounced))
		if backoff.Sleep(ctx, contactPause) != nil {
			return
		}
	}
}

// checkCopy fails if a directory of one of several voters cannot be used: the others could not reach this server, or the member
// runs elsewhere. Two servers as one member would each lack entries that the other has acknowledged.
func checkCopy(ctx context.Context, o *Options, r *routes) error {
	voters := slices.DeleteFunc(slices.Clone(r.atStart.members), func(m remoteMember) bool { return m.IsLearner })
	own := slices.IndexFunc(voters, func(m remoteMember) bool { return m.Name == o.Name })
	switch {
	case len(voters) <= 1:
		return nil
	case len(o.Members) == 0:
		return fmt.Errorf("the directory belongs to one of %d controllers, and the configuration names no other: "+
			"set controller.quorum.voters and a controller listener. %s", len(voters), copyHint)
	case own < 0:
		return nil
	}
	id, addresses := voters[own].ID, []string{o.Members[o.Name]}
	if r.moved.Load() {
		for _, a := range askAll(ctx, o, slices.Concat(r.configured, r.former)) {
			if address := addressOf(a.status.Peers[id]); address != "" && !slices.Contains(addresses, address) {
				addresses = append(addresses, address)
			}
		}
	}
	for i, a := range askAll(ctx, o, addresses) {
		if a.status.ID == id {
			return runsAlready(o.Name, addresses[i])
		}
	}
	return nil
}

func runsAlready(name, address string) error {
	return fmt.Errorf("controller %s is already running at %s: stop that process first, or give this node another node.id and an empty directory", name, address)
}
