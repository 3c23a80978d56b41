package cluster

import (
	"encoding/binary"
	"io"
	"net"
	"testing"
	"time"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// pass lets simulated time go by.
func pass(d time.Duration) { <-time.After(d) }

// fewShards makes the coordinators cheap to start.
var fewShards = []string{"offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3"}

// readFrame returns a frame with its length, or nil at the end of the connection.
func readFrame(from net.Conn) []byte {
	frame := make([]byte, 4)
	if _, err := io.ReadFull(from, frame); err != nil {
		return nil
	}
	frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame))...)
	if _, err := io.ReadFull(from, frame[4:]); err != nil {
		return nil
	}
	return frame
}
