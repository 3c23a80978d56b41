package metadata

import "strings"

// BrokersUse reports whether a running broker other than asking reaches brokers at a listener. Such a broker takes every client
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

// InterBrokerListener returns the name of the listener at which a broker reaches brokers, or "" if the broker does not run.
func (i *Image) InterBrokerListener(id int32) string {
	if s := i.brokerState(id); s != nil && s.alive() {
		return s.live.Listener
	}
	return ""
}
