package cluster

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// The request has more names than the shards describe at a time, and more bytes than one shard describes at a time.
func TestManyGroupsAreDescribedLikeOne(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 2}, func(t *testing.T, c *clustertest.Cluster) {
		c.CreateTopic("orders", 1, 1)
		client := c.Client()
		var offsets kadm.Offsets
		offsets.AddOffset("orders", 0, 0, -1)
		names := []string{"unknown", "", strings.Repeat("long", 100)}
		for i := range 20 {
			names = append(names, fmt.Sprint("group-", i))
		}
		for _, name := range names[2:] {
			if err := kadm.NewClient(client).CommitAllOffsets(t.Context(), name, offsets); err != nil {
				t.Fatal(err)
			}
		}
		describe := func(groups ...string) []kmsg.DescribeGroupsResponseGroup {
			req := kmsg.NewPtrDescribeGroupsRequest()
			req.Groups = groups
			resp, err := req.RequestWith(t.Context(), client.Broker(1))
			if err != nil || len(resp.Groups) != len(groups) {
				t.Fatalf("%v, %v", resp, err)
			}
			return resp.Groups
		}
		alone, codes := map[string]kmsg.DescribeGroupsResponseGroup{}, map[int16]int{}
		var many []string
		for _, name := range names {
			alone[name] = describe(name)[0]
			codes[alone[name].ErrorCode]++
		}
		if codes[0] == 0 || codes[kerr.NotCoordinator.Code] == 0 {
			t.Fatalf("the broker must coordinate only some groups, but the codes are %v", codes)
		}
		for range 300 {
			many = append(many, names...)
		}
		for i, got := range describe(many...) {
			if !reflect.DeepEqual(got, alone[many[i]]) {
				t.Fatalf("group %d is %+v, but alone it is %+v", i, got, alone[many[i]])
			}
		}
	})
}
