package node

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/peer"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
)

// newNodes returns a pool of connections to the controller and to the brokers' inter-broker listeners.
func newNodes(v *config.Values, id int32, image func() *metadata.Image, address addressOf, connect dial, timeout time.Duration) *peer.Peers {
	listener := v.InterBrokerListener()
	return peer.New(peer.Options{
		ClientID: fmt.Sprintf("node-%d", id),
		Address:  func(id int32) (string, bool) { return address(image(), id, listener) },
		Alive:    aliveIn(image),
		Dial:     connect,

		ConnectTimeout: v.Duration("socket.connection.setup.timeout.ms"),
		RequestTimeout: timeout,
	})
}

// aliveIn counts a broker as running until it has lost its session and is fenced. Before that, it keeps its roles, and a
// caller would only ask it again.
func aliveIn(image func() *metadata.Image) func(id int32) bool {
	return func(id int32) bool {
		img := image()
		_, alive := img.Alive(id)
		b := img.Broker(id)
		return alive || b != nil && !b.Fenced
	}
}

// addressOf finds where a node is reached, given the name of the inter-broker listener.
type addressOf func(img *metadata.Image, id int32, listener string) (string, bool)

func nodeAddress(img *metadata.Image, id int32, listener string) (string, bool) {
	if address, ok := controllerAddress(img, id, listener); ok {
		return address, true
	}
	if address, ok := separateControllerAddress(img, id); ok {
		return address, true
	}
	return brokerAddress(img, id, listener)
}

// separateControllerAddress is where a node that is only a controller is asked, also while it is a standby.
func separateControllerAddress(img *metadata.Image, id int32) (string, bool) {
	c := img.Controller(id)
	if c == nil || img.Broker(id) != nil {
		return "", false
	}
	return net.JoinHostPort(c.Host, strconv.Itoa(int(c.Port))), true
}

// isControllerAddress reports whether a result of nodeAddress belongs to a controller listener.
func isControllerAddress(img *metadata.Image, address string) bool {
	return address == img.ControllerAddress() || slices.ContainsFunc(img.Controllers(), func(c metadata.ControllerNode) bool {
		own, separate := separateControllerAddress(img, c.ID)
		return separate && own == address
	})
}

// controllerAddress is where the node that is controller is asked.
func controllerAddress(img *metadata.Image, id int32, listener string) (string, bool) {
	switch {
	case img.ControllerID() != id:
		return "", false
	case img.ControllerAddress() != "":
		return img.ControllerAddress(), true
	}
	return brokerAddress(img, id, listener)
}

// call asks another node; see controller.Call.
func (n *Node) call(ctx context.Context, id int32, message []byte) ([]byte, error) {
	return callOver(ctx, n.nodes, id, message)
}

func callOver(ctx context.Context, nodes *peer.Peers, id int32, message []byte) ([]byte, error) {
	req := kmsg.NewPtrEnvelopeRequest()
	req.RequestData = message
	req.ClientHostAddress = []byte{}
	resp, err := nodes.Request(ctx, id, req)
	if err != nil {
		return nil, err
	}
	response := resp.(*kmsg.EnvelopeResponse)
	if response.ErrorCode != 0 {
		return nil, kerr.ErrorForCode(response.ErrorCode)
	}
	return response.ResponseData, nil
}
