package delayproxy

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"testing"
	"time"
)

func TestProxyDelaysAndKeepsOrder(t *testing.T) {
	const roundTrip = 20 * time.Millisecond
	var p Proxy
	p.SetRoundTrip(roundTrip)
	sender, in := net.Pipe()
	out, receiver := net.Pipe()
	go p.forward(out, in)
	want := make([]byte, 200_000)
	rand.NewChaCha8([32]byte{}).Read(want)
	began := time.Now()
	sender.Write(want) // returns only if the proxy reads ahead
	sender.Close()
	got, err := io.ReadAll(receiver)
	if err != nil || !bytes.Equal(got, want) {
		t.Errorf("the %d bytes that arrived are not the %d that were sent: %v", len(got), len(want), err)
	}
	if took := time.Since(began); took < roundTrip/2 {
		t.Errorf("one direction took %s of a round trip of %s", took, roundTrip)
	}
}
