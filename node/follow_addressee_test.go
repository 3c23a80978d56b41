package node

import (
	"encoding/binary"
	"io"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/node/follow"
)

// A consumer of Java 4.4 may throw when it is sent away, and would wait for ever on a connection that stays open then.
func TestClientsThatMeanTheSource(t *testing.T) { simulated(t, testClientsThatMeanTheSource) }

func testClientsThatMeanTheSource(t *testing.T) {
	f := newFollowing(t)
	f.add(follow.AddRequest{})
	source := f.here.controller.Image().Link().Cluster
	greet := func(cluster string, broker int32, want int16) {
		t.Helper()
		conn := dialTCP(t, f.here.Addr(""))
		defer conn.Close()
		f.must(conn.SetDeadline(time.Now().Add(30 * time.Second)))
		req := kmsg.NewPtrApiVersionsRequest()
		req.Version, req.ClientSoftwareName, req.ClientSoftwareVersion, req.ClusterID, req.NodeID = 5, "test", "1", &cluster, broker
		_, err := conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1))
		f.must(err)
		var head [10]byte // size, correlation id and error code
		_, err = io.ReadFull(conn, head[:])
		f.must(err)
		if got := int16(binary.BigEndian.Uint16(head[8:])); got != want {
			t.Fatalf("broker %d of %s: error %d, not %d", broker, cluster, got, want)
		}
		if want != 0 {
			if _, err := io.ReadAll(conn); err != nil {
				t.Fatalf("the connection does not end: %v", err)
			}
		}
	}
	away := kerr.RebootstrapRequired.Code
	greet(source, 1, away)
	f.mustSwitch()
	greet(source, 1, 0)
	greet(source, 2, away)
	greet("another", 1, away)
}
