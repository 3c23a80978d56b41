package cluster

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/brokertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// TestLargeGroupForms where little memory is for requests: members wait for the last of them,
// each with a subscription of 38 KB.
func TestLargeGroupForms(t *testing.T) {
	testutil.OnlyInFull(t, "connects 100 members on the real clock")
	const members = 100
	b := brokertest.Start(t, brokertest.With("queued.max.request.bytes", "4194304"), brokertest.With("socket.request.max.bytes", "1048576"))
	g := &target{t: t, addr: b.Addr()}
	g.witness = g.dial()
	g.coordinated("large")
	join := func(member string) *kmsg.JoinGroupRequest {
		req := join("large", member)
		req.Version, req.RebalanceTimeoutMillis = 3, 60_000
		req.Protocols[0].Metadata = make([]byte, 38<<10)
		return req
	}
	first := g.dial()
	alone := ask[*kmsg.JoinGroupResponse](first, join(""))
	if alone.ErrorCode != 0 {
		t.Fatalf("%+v", alone)
	}
	others := make([]*wire, members)
	for i := range others {
		others[i] = g.dial()
		if err := others[i].send(join("")); err != nil {
			t.Fatal(err)
		}
	}
	describe := kmsg.NewPtrDescribeGroupsRequest()
	describe.Groups = []string{"large"}
	waiting := 0
	for end := time.Now().Add(50 * time.Second); waiting < members+1 && time.Now().Before(end); time.Sleep(time.Millisecond) {
		waiting = len(ask[*kmsg.DescribeGroupsResponse](g.witness, describe).Groups[0].Members)
	}
	if resp := ask[*kmsg.JoinGroupResponse](first, join(alone.MemberID)); resp.ErrorCode != 0 || resp.Generation != alone.Generation+1 {
		t.Errorf("%+v", resp)
	}
	for _, c := range others {
		if resp, err := c.receive(join("")); err != nil || resp.(*kmsg.JoinGroupResponse).ErrorCode != 0 {
			t.Errorf("a member was answered %+v, %v", resp, err)
		}
	}
	if waiting != members+1 {
		t.Errorf("%d members of %d are in the group", waiting, members+1)
	}
}
