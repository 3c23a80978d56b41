package cluster

import (
	"math"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/brokertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// A member id begins with the client id, and invalid UTF-8 grows when it is decoded. If either outgrew a string, kmsg would encode the
// group's record as nil, which is a tombstone.
func TestMemberWithTheLongestClientIDOutlivesARestart(t *testing.T) {
	testutil.OnlyInFull(t, "restarts a broker on the real clock")
	b := brokertest.Start(t)
	g := &target{t: t, addr: b.Addr()}
	g.witness = g.dial()
	g.coordinated("long")
	member := g.dial()
	member.clientID = strings.Repeat("\xff", math.MaxInt16)
	joined := member.joined(join("long", ""))
	expect(t, "joining", joined.ErrorCode, nil)
	expect(t, "syncing", member.sync("long", joined, nil), nil)

	b.Restart()
	g.witness = g.dial()
	g.coordinated("long")
	heartbeat := &kmsg.HeartbeatRequest{Group: "long", Generation: joined.Generation, MemberID: joined.MemberID}
	expect(t, "a heartbeat", ask[*kmsg.HeartbeatResponse](g.witness, heartbeat).ErrorCode, nil)
}
