package cluster

import (
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

const tappedAddress = clustertest.ClientIP + ":19092"

// wiretap is the address that a source advertises. It changes only the link's traffic.
type wiretap struct {
	// settings put a source behind the wiretap.
	settings []string
	// fetchDelay and produceDelay hold the responses back, in nanoseconds.
	fetchDelay, produceDelay atomic.Int64
	// roundTrip delays every response, in nanoseconds. Unlike the two delays, it does not add up for the responses of one connection.
	roundTrip atomic.Int64
	// produces counts the Produce requests.
	produces atomic.Int32
	// onProduced may change the next response. The connection breaks if it returns false.
	onProduced atomic.Pointer[func(*kmsg.ProduceResponseTopicPartition) bool]
}

// tapSource replaces the source.
func (f *following) tapSource(settings ...string) *wiretap {
	w, l := &wiretap{}, listen(f.t, f.cluster)
	w.settings = append(settings, "listeners=PLAINTEXT://"+tappedAddress, "advertised.listeners=PLAINTEXT://"+l.Addr().String())
	f.source = inMemory(f.t, f.cluster, w.settings...)
	network := f.cluster.Network.Host(clustertest.ClientIP)
	go func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			server, err := network.DialContext(f.ctx, "tcp", tappedAddress)
			if err != nil {
				_ = client.Close()
				continue
			}
			requests, responses := make(chan protocol.Header, 1000), make(chan delayedFrame, 1000)
			go w.passRequests(client, server, requests)
			go w.readResponses(server, responses)
			go w.passResponses(f, responses, client, requests)
		}
	}()
	return w
}

func isOfLink(h protocol.Header, key kmsg.Key) bool {
	return h.Key == key.Int16() && strings.HasPrefix(h.ClientID, "gregor-fo")
}

func (w *wiretap) passRequests(client, server net.Conn, requests chan<- protocol.Header) {
	defer server.Close()
	for frame := readFrame(client); frame != nil; frame = readFrame(client) {
		h, _, _ := protocol.ReadHeader(frame[4:])
		if requests <- h; isOfLink(h, kmsg.Produce) {
			w.produces.Add(1)
		}
		_, _ = server.Write(frame)
	}
}

type delayedFrame struct {
	frame []byte
	due   time.Time
}

func (w *wiretap) readResponses(server net.Conn, responses chan<- delayedFrame) {
	defer close(responses)
	for frame := readFrame(server); frame != nil; frame = readFrame(server) {
		responses <- delayedFrame{frame, time.Now().Add(time.Duration(w.roundTrip.Load()))}
	}
}

func (w *wiretap) passResponses(f *following, responses <-chan delayedFrame, client net.Conn, requests <-chan protocol.Header) {
	defer client.Close()
	for response := range responses {
		frame, delay := response.frame, int64(0)
		switch h := <-requests; {
		case isOfLink(h, kmsg.Fetch):
			delay = w.fetchDelay.Load()
		case isOfLink(h, kmsg.Produce):
			resp := &kmsg.ProduceResponse{Version: h.Version}
			_, _ = protocol.ReadResponse(frame[4:], resp)
			if change := w.onProduced.Swap(nil); change != nil && !(*change)(&resp.Topics[0].Partitions[0]) {
				return
			}
			frame, delay = protocol.AppendResponse(nil, h.CorrelationID, resp), w.produceDelay.Load()
		}
		select {
		case <-time.After(max(time.Until(response.due), 0) + time.Duration(delay)):
		case <-f.ctx.Done():
		}
		_, _ = client.Write(frame)
	}
}
