package cluster

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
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

// quickCases returns the named cases of a table in `make test`, and all cases in `make test-full`.
func quickCases[K comparable, V any](all map[K]V, names ...K) map[K]V {
	quick := map[K]V{}
	for _, name := range names {
		c, ok := all[name]
		if !ok {
			panic(fmt.Sprint("the table has no case ", name))
		}
		quick[name] = c
	}
	return testutil.Size(quick, all)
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
