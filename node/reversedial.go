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

// orOffered makes a separate controller use the connections that brokers offer.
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
		address, _ := brokerAddress(img, id, img.InterBrokerListener(id))
		return reversedial.Address(b.Incarnation, address), true
	}
}
