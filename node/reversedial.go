package node

import (
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node/internal/reversedial"
)

func (n *Node) newSpares() *reversedial.Controller {
	return &reversedial.Controller{
		Brokers: func() []*metadata.Broker { return n.image().Brokers() }, Direct: n.dialNode, DirectProbe: n.network.DialContext,
	}
}

// offerConnections lets separate controllers call this broker.
func (n *Node) offerConnections() {
	b := &reversedial.Broker{Cluster: n.controller, Process: n.incarnation, Dial: n.security.toControllers, Answer: n.handleCall, Log: n.log}
	b.Run(n.ctx)
}

// orOffered makes a separate controller use the connections that brokers offer. It dials only brokers before version 0.6.0. COMPAT(0.5)
func (n *Node) orOffered(direct addressOf) addressOf {
	if n.quorum.broker {
		return direct
	}
	return func(img *metadata.Image, id int32, listener string) (string, bool) {
		b := img.Broker(id)
		if b == nil {
			return direct(img, id, listener)
		}
		if id == img.ControllerID() && img.ControllerAddress() != "" {
			return controllerAddress(img, id, listener)
		}
		address, known := direct(img, id, listener)
		own, offers := img.OffersConnections(id)
		if _, alive := img.Alive(id); !alive { // the metadata no longer says which kind of broker it is
			offers = !known || n.spares.Knows(b.Incarnation)
		}
		if !offers {
			return address, known
		}
		address, _ = brokerAddress(img, id, own)
		return reversedial.Address(b.Incarnation, address), true
	}
}
