package reversedial

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node/internal/controllerport"
	"github.com/gregor-broker/gregor/protocol"
)

var errRefused = errors.New("connection refused")

func refuse(context.Context, string, string) (net.Conn, error) { return nil, errRefused }

// unchanging is a cluster without elections.
type unchanging struct{}

func (unchanging) Image() *metadata.Image { return metadata.Empty() }

func (unchanging) Await(ctx context.Context, _ func(*metadata.Image) bool) error {
	<-ctx.Done()
	return ctx.Err()
}

// afterOffer dials a controller that reads the offer, and then calls respond.
func afterOffer(respond func(clientID string, conn net.Conn)) DialFunc {
	return func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		go func() {
			frame, _ := controllerport.ReadRequest(far)
			h, _, _ := protocol.ReadHeader(frame)
			respond(h.ClientID, far)
		}()
		return near, nil
	}
}

func TestBrokerBacksOffFromARejectingOrAbsentController(t *testing.T) {
	rejecting := afterOffer(func(_ string, conn net.Conn) {
		conn.Write(protocol.AppendResponse(nil, 1, kmsg.NewPtrEnvelopeResponse()))
	})
	for name, dial := range map[string]DialFunc{"absent": refuse, "rejecting": rejecting} {
		synctest.Test(t, func(t *testing.T) {
			dials := 0
			b := &Broker{Cluster: unchanging{}, Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
				dials++
				return dial(ctx, network, address)
			}}
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
			defer cancel()
			b.keepOffering(ctx, "controller:9093", func(net.Conn) { t.Errorf("%s: a connection counts as taken", name) })
			if dials < 60 || dials > 90 {
				t.Errorf("%s: %d dials in ten minutes, want about one in ten seconds", name, dials)
			}
		})
	}
}

func TestSpareConnectionOutweighsARefusedPort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &Controller{Brokers: func() []*metadata.Broker { return nil }, DirectProbe: refuse}
		b := &Broker{Cluster: unchanging{}, Process: metadata.ID{1}, Dial: afterOffer(func(clientID string, conn net.Conn) {
			c.Keep(t.Context(), clientID, &secure.Admitted{Conn: conn})
		})}
		alive, kill := context.WithCancel(t.Context())
		defer kill()
		go b.keepOffering(alive, "controller:9093", func(conn net.Conn) { go b.serve(alive, conn) })
		for _, want := range []error{nil, nil, errRefused} {
			if synctest.Wait(); want != nil {
				kill()
				synctest.Wait()
			}
			if _, err := c.Probe(t.Context(), "tcp", Address(b.Process, "broker:9092")); err != want {
				t.Errorf("got %v, want %v", err, want)
			}
		}
	})
}

func TestControllerForgetsEndedProcesses(t *testing.T) {
	steady, restarting := &metadata.Broker{Incarnation: metadata.ID{1}}, &metadata.Broker{}
	c := &Controller{Brokers: func() []*metadata.Broker { return []*metadata.Broker{steady, restarting} }}
	c.sparesOf(metadata.FormatID(steady.Incarnation))
	for n := range byte(100) {
		restarting.Incarnation = metadata.ID{2, n}
		c.sparesOf(metadata.FormatID(restarting.Incarnation))
	}
	if len(c.spares) != 2 || c.spares[metadata.FormatID(steady.Incarnation)] == nil || c.spares[metadata.FormatID(restarting.Incarnation)] == nil {
		t.Errorf("the controller knows %v", c.spares)
	}
}
