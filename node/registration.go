package node

import (
	"net"
	"strconv"
	"time"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/metadata"
)

// registrationPause is the time before another attempt to register as a controller.
const registrationPause = 5 * time.Second

// controllerAddress returns where other nodes reach the controller listener, with the bound port in place of the port 0.
func (n *Node) controllerAddress() string {
	host, port, _ := net.SplitHostPort(n.quorum.address) // empty without a controller listener
	if port != "0" {
		return n.quorum.address
	}
	_, port, _ = net.SplitHostPort(n.port.Addr().String())
	return net.JoinHostPort(host, port)
}

// stayRegistered tells the cluster where this controller is reached and which release it runs, again whenever that
// is forgotten.
func (n *Node) stayRegistered() {
	l := n.quorum.listener
	host, text, err := net.SplitHostPort(n.controllerAddress())
	if err != nil {
		n.log.Error().Err(err).Msg("this controller does not know its own address")
		return
	}
	port, err := strconv.ParseInt(text, 10, 32)
	if err != nil {
		n.log.Error().Err(err).Msg("this controller does not know its own port")
		return
	}
	own := metadata.ControllerNode{
		ID: n.id, Endpoint: metadata.Endpoint{Listener: l.Name, Host: host, Port: int32(port), Security: l.Protocol}, Release: metadata.Release,
	}
	missing := func(img *metadata.Image) bool { return img.AwaitsRegistration(own) }
	for n.controller.Await(n.ctx, missing) == nil {
		result, err := n.controller.RegisterController(n.ctx, own)
		if err == nil {
			err = result.Err
		}
		if err != nil {
			n.log.Debug().Err(err).Msg("not registered as a controller yet")
			if backoff.Sleep(n.ctx, registrationPause) != nil {
				return
			}
		}
	}
}
