package handler

import (
	"testing"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
)

// imageOnly is a cluster of which only the metadata is asked for.
type imageOnly struct {
	Cluster
	image *metadata.Image
}

func (c imageOnly) Image() *metadata.Image { return c.image }

// withBrokerAt has broker 2 up, which says that it reaches others at a listener.
func withBrokerAt(t *testing.T, listener string) Cluster {
	t.Helper()
	img, err := metadata.FromKVs(nil, 1)
	if err == nil {
		live := metadata.Live(img, 2, metadata.Liveness{Listener: listener}, 1)
		img, err = metadata.FromKVs([]metadata.KV{{Key: live.Key, Value: live.Value, CreateRevision: 1, ModRevision: 1, Lease: 1}}, 1)
	}
	if err != nil {
		t.Fatal(err)
	}
	return imageOnly{image: img}
}

func guardOf(t *testing.T, allowEveryone string) *access.Authorizer {
	t.Helper()
	v, _, err := config.Build(config.Source{Lines: []config.Line{
		{Key: "authorizer.class.name", Value: access.StandardAuthorizer},
		{Key: "super.users", Value: "User:other-node"},
		{Key: "allow.everyone.if.no.acl.found", Value: allowEveryone},
	}})
	if err != nil {
		t.Fatal(err)
	}
	guard, err := access.New(v, withBrokerAt(t, "").Image().ACLs, zerolog.Nop())
	if err != nil {
		t.Fatal(err)
	}
	return guard
}

func TestNodesOnOtherListeners(t *testing.T) {
	guard, lax := guardOf(t, "false"), guardOf(t, "true")
	for _, c := range []struct {
		guard                     *access.Authorizer
		used, listener, principal string
		want                      bool
	}{
		{nil, "OWN", "SECURE", "User:node", true},
		{nil, "SECURE", "SECURE", "User:other-node", true},
		{nil, "OWN", "SECURE", "User:alice", false},
		{nil, "OWN", "USERS", "User:node", false},
		{nil, "OLD", "OLD", "User:ANONYMOUS", true},
		{nil, "OWN", "OLD", "User:ANONYMOUS", false},
		{guard, "OWN", "SECURE", "User:other-node", true},
		{guard, "SECURE", "SECURE", "User:node", false},
		{guard, "OLD", "OLD", "User:ANONYMOUS", false},
		{lax, "OWN", "SECURE", "User:other-node", true},
		{lax, "OWN", "SECURE", "User:node", true},
		{lax, "OWN", "SECURE", "User:alice", false},
		{lax, "OWN", "OLD", "User:ANONYMOUS", false},
		{lax, "OLD", "OLD", "User:ANONYMOUS", true},
	} {
		b := &Broker{NodeID: 1, Cluster: withBrokerAt(t, c.used), Access: c.guard, NodeLogins: map[string][]string{"SECURE": {"User:node"}, "USERS": nil}}
		for _, clientID := range []string{"broker-2", "shop"} {
			r := &Request{Conn: &ConnInfo{Listener: c.listener, Principal: c.principal}}
			r.Header.ClientID = clientID
			if got := b.mayActAsNode(r); got != c.want {
				t.Errorf("%+v as %s: %v", c, clientID, got)
			}
		}
	}
}

// Nodes have memory of their own, which a client could use up.
func TestPrecedenceOfNodesNeedsTheirRight(t *testing.T) {
	b := &Broker{Access: guardOf(t, "false")}
	for _, c := range []struct {
		principal, clientID string
		want                bool
	}{{"User:other-node", "broker-2", true}, {"User:other-node", "node-rdkafka", false}, {"User:alice", "broker-2", false}} {
		if got := b.FromNode(&ConnInfo{FromNodes: true, Principal: c.principal}, c.clientID); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}
