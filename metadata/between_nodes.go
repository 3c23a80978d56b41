package metadata

import "strings"

// NodesUse reports whether a broker that is up, or an active controller before version 0.6.0, reaches brokers at a
// listener. A node of an earlier version does not say which it uses, so it may be any. The node
// that asks is left out. COMPAT(0.5)
func (i *Image) NodesUse(listener string, asking int32) bool {
	uses := func(id int32, own string) bool {
		return id != asking && (own == "" || strings.EqualFold(own, listener))
	}
	for _, b := range i.regs {
		if b.liveRev != 0 && uses(b.id, b.live.Listener) {
			return true
		}
	}
	return i.controller.fence != 0 && !i.controller.record.TakesOffers && uses(i.controller.record.ID, i.controller.record.Listener)
}

// BrokersUse is NodesUse for brokers that say which listener they use. Such a broker takes every client
// of that listener for a node.
func (i *Image) BrokersUse(listener string, asking int32) bool {
	for _, b := range i.regs {
		if b.liveRev != 0 && b.id != asking && strings.EqualFold(b.live.Listener, listener) {
			return true
		}
	}
	return false
}

// BrokersGoingBy lists the registered brokers that are no controllers and show a distinguished name to
// controllers. A registration that an import or an earlier version wrote may be of any name. STORED(0.2)
func (i *Image) BrokersGoingBy(name string) (ids []int32) {
	for _, b := range i.regs {
		if b.regRevision == 0 || i.Controller(b.id) != nil {
			continue
		}
		if shown := b.reg.Certificate; shown == nil || strings.EqualFold(*shown, name) {
			ids = append(ids, b.id)
		}
	}
	return ids
}

// OffersConnections reports whether a running broker opens the connections on which separate controllers call it, as brokers do from
// version 0.6.0 on. It also returns the name of the broker's inter-broker listener.
func (i *Image) OffersConnections(id int32) (listener string, offers bool) {
	if s := i.brokerState(id); s != nil && s.alive() {
		return s.live.Listener, s.live.Offers
	}
	return "", false
}
