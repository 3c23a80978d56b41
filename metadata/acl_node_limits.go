package metadata

import (
	"errors"
	"fmt"
	"maps"
	"slices"
)

// ACLLimits says with which ACLs, and beside which other nodes, a node cannot run because of its own settings. Such a node fails to
// start, and the controller rejects a change of the ACLs that would have this effect on a running node.
type ACLLimits struct {
	// NoAuthorizer says that the node's configuration lacks authorizer.class.name. An empty value is the operator's choice, and no limit.
	NoAuthorizer bool `json:"noAuthorizer,omitempty"`
	// AnonymousNodes says that other nodes reach this controller as User:ANONYMOUS, who is no super user.
	AnonymousNodes bool `json:"anonymousNodes,omitempty"`
	// Enforces says that a broker has an authorizer, and OpenController that a separate controller has none. The port of that
	// controller would give every client that can connect what the broker denies.
	Enforces       bool `json:"enforces,omitempty"`
	OpenController bool `json:"openController,omitempty"`
}

// DependOnACLs reports whether the result of Check can change with the ACLs.
func (l ACLLimits) DependOnACLs() bool { return l.NoAuthorizer || l.AnonymousNodes }

const openControllerCure = "so its port would bypass the ACLs: give all controllers the brokers' authorizer.class.name and super.users, " +
	"or add controller.listener.accept.plaintext=true on the controllers if only the nodes can reach that port"

var errNoAuthorizer = errors.New("the cluster has ACLs, which this node cannot enforce without an authorizer: start it with the cluster's " +
	"security settings, including authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer, " +
	"or add the line authorizer.class.name= without a value to allow all requests")

var errNodesLockedOut = errors.New("the ACLs of the cluster resource leave User:ANONYMOUS without CLUSTER_ACTION, " +
	"which the nodes need at a controller listener with PLAINTEXT: secure that listener as docs/secure-running-cluster.md describes, " +
	"or add controller.listener.accept.plaintext=true on each controller if only the nodes can reach its port")

// Check returns an error if the node cannot run in the cluster of an image.
func (l ACLLimits) Check(img *Image) error {
	switch {
	case l.NoAuthorizer && img.acls.Len() > 0:
		return errNoAuthorizer
	case l.AnonymousNodes && img.hasSeveralNodes() && img.acls.locksOutAnonymousNodes():
		return errNodesLockedOut
	case l.Enforces && img.controller.fence != 0 && img.controller.record.ACLLimits.OpenController:
		return fmt.Errorf("this broker has an authorizer, but controller %d has none, %s", img.controller.record.ID, openControllerCure)
	case l.OpenController:
		if at := slices.IndexFunc(img.regs, func(b *brokerState) bool { return b.liveRev != 0 && b.live.ACLLimits.Enforces }); at >= 0 {
			return fmt.Errorf("broker %d has an authorizer, but this controller has none, %s", img.regs[at].id, openControllerCure)
		}
	}
	return nil
}

func (i *Image) hasSeveralNodes() bool {
	var ids []int32
	for _, b := range i.Brokers() {
		ids = append(ids, b.ID)
	}
	for _, c := range i.controllers {
		ids = append(ids, c.ID)
	}
	return slices.ContainsFunc(ids, func(id int32) bool { return id != ids[0] })
}

// locksOutAnonymousNodes assumes allow.everyone.if.no.acl.found. An ACL for single hosts is taken to name the nodes' hosts.
func (s *ACLSet) locksOutAnonymousNodes() (lockedOut bool) {
	if s == nil {
		return false
	}
	q := ACLQuestion{Principal: "User:ANONYMOUS", Operation: ACLClusterAction, Type: ACLCluster, Name: ACLClusterName}
	for _, of := range s.about(q.Type, q.Name) {
		lockedOut = true
		for _, entries := range of.candidates(q.Principal) {
			for _, e := range entries {
				if q.Host = e.host.addr; e.host.prefix.IsValid() {
					q.Host = e.host.prefix.Addr()
				}
				if s.Decide(q).Allowed() {
					return false
				}
			}
		}
	}
	return lockedOut
}

// limitedNodes returns the limits of the running brokers and of the active controller, as far as they depend on the ACLs.
func (i *Image) limitedNodes() map[int32]ACLLimits {
	limits := map[int32]ACLLimits{}
	for _, b := range i.regs {
		if b.liveRev != 0 && b.live.ACLLimits.DependOnACLs() {
			limits[b.id] = b.live.ACLLimits
		}
	}
	if c := &i.controller; c.fence != 0 && c.record.ACLLimits.DependOnACLs() {
		limits[c.record.ID] = c.record.ACLLimits
	}
	return limits
}

// NodeWithoutAuthorizer returns a running broker, or the active controller, that has the limit NoAuthorizer.
func (i *Image) NodeWithoutAuthorizer() (id int32, found bool) {
	limits := i.limitedNodes()
	for _, id := range slices.Sorted(maps.Keys(limits)) {
		if limits[id].NoAuthorizer {
			return id, true
		}
	}
	return 0, false
}

// exceedsACLLimits says why a running node could not continue after the plans, which change ACLs. It returns "" if all nodes could.
func exceedsACLLimits(img *Image, plans []Plan) string {
	limits := img.limitedNodes()
	if len(limits) == 0 {
		return ""
	}
	var events []Event
	for _, plan := range plans {
		for _, c := range plan.Commit {
			events = append(events, Event{KV: KV{Key: c.Key, Value: c.Value, ModRevision: img.Revision + 1}, Deleted: c.Kind == OpDelete})
		}
	}
	next, err := img.Apply(events)
	if err != nil {
		panic("metadata: planned ACLs cannot be read: " + err.Error())
	}
	for _, id := range slices.Sorted(maps.Keys(limits)) {
		if err := limits[id].Check(next); err != nil && limits[id].Check(img) == nil {
			return fmt.Sprintf("No ACL was changed, because node %d would stop with this error: %v", id, err)
		}
	}
	return ""
}
