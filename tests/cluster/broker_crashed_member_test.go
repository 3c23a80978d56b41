package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/doctor/diagnosis"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// joinAs joins the group g with a new client, which sends nothing afterwards. Closing that client is like the death of a process.
func joinAs(t *testing.T, c *clustertest.Cluster, kind, memberID string) *kgo.Client {
	t.Helper()
	client, topics := c.Client(kgo.ClientID("app")), []string{"orders"}
	var req kmsg.Request
	switch kind {
	case "classic":
		req = &kmsg.JoinGroupRequest{
			Group: "g", SessionTimeoutMillis: 45_000, RebalanceTimeoutMillis: 300_000, ProtocolType: "consumer",
			Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}},
		}
	case "consumer":
		req = &kmsg.ConsumerGroupHeartbeatRequest{Group: "g", MemberID: memberID, SubscribedTopicNames: topics, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}}
	case "share":
		req = &kmsg.ShareGroupHeartbeatRequest{GroupID: "g", MemberID: memberID, SubscribedTopicNames: topics}
	case "streams":
		req = &kmsg.StreamsGroupHeartbeatRequest{Group: "g", MemberID: memberID, Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: topics}},
		}}
	}
	resp, err := clustertest.AskCoordinator(t, client, "g", req)
	if errors.Is(err, kerr.MemberIDRequired) {
		req.(*kmsg.JoinGroupRequest).MemberID = resp.(*kmsg.JoinGroupResponse).MemberID
		_, err = clustertest.AskCoordinator(t, client, "g", req)
	}
	if err != nil {
		t.Fatalf("the join of %s: %v", memberID, err)
	}
	return client
}

// awaitDeparture returns the first event by which a member has gone from the group g.
func awaitDeparture(c *clustertest.Cluster) (departure diagnosis.GroupEvent) {
	c.AwaitLine(`"group":"g".*(a member was replaced after a crash|evicted a member)`)
	c.Eventually("a departure in the history", func() error {
		var h diagnosis.History
		c.Get(2, diagnosis.HistoryPath+"?group=g", &h)
		i := slices.IndexFunc(h.Events, func(e diagnosis.GroupEvent) bool { return e.Event == "evicted" || e.Event == "replaced after a crash" })
		if i < 0 {
			return fmt.Errorf("the history is %+v", h)
		}
		departure = h.Events[i]
		return nil
	})
	return departure
}

func TestRestartedMemberReplacesItsPredecessor(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	const (
		replaced = "replaced after a crash: its connections were closed, and its application has joined again from the same host"
		timedOut = "evicted: its connections were closed for disconnect.timeout.ms (10s)"
		expired  = "evicted: no heartbeat within the session timeout (45s)"
	)
	setTimeout := func(t *testing.T, c *clustertest.Cluster, ms string) {
		t.Helper()
		resp, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "g",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "disconnect.timeout.ms", Value: &ms}},
		}}}).RequestWith(t.Context(), c.Client())
		if err != nil || resp.Resources[0].ErrorCode != 0 {
			t.Fatalf("%+v, %v", resp, err)
		}
	}
	// Each case ends with a second member that has joined, and the first one gone quiet.
	type play func(t *testing.T, c *clustertest.Cluster, join func(memberID string) *kgo.Client)
	restart := func(_ *testing.T, _ *clustertest.Cluster, join func(string) *kgo.Client) {
		join("first").Close()
		time.Sleep(time.Second) // simulated time, in which the process starts again
		join("second")
	}
	for _, tc := range []struct {
		name, kind, setting string
		play                play
		want                string
	}{
		{"a restart", "classic", "", restart, replaced},
		{"a restart", "consumer", "", restart, replaced},
		{"a restart", "share", "", restart, replaced},
		{"a restart", "streams", "", restart, replaced},
		{"switched off", "consumer", "group.disconnect.timeout.ms=-1", restart, expired},
		{"the broker closes an idle connection", "consumer", "connections.max.idle.ms=2000", func(_ *testing.T, _ *clustertest.Cluster, join func(string) *kgo.Client) {
			first := join("first")
			time.Sleep(5 * time.Second) // simulated time, in which the connection becomes idle
			first.Close()
			time.Sleep(time.Second) // simulated time, in which the process starts again
			join("second")
		}, expired},
		{"the group's timeout", "consumer", "", func(t *testing.T, c *clustertest.Cluster, join func(string) *kgo.Client) {
			setTimeout(t, c, "10000")
			first := join("first")
			join("second")
			first.Close()
		}, timedOut},
	} {
		options := clustertest.Options{Nodes: 3, Settings: []string{
			"offsets.topic.num.partitions=1", "share.coordinator.state.topic.num.partitions=1",
			"testing.enable=true", // the console then needs no login
		}}
		if tc.setting != "" {
			options.Settings = append(options.Settings, tc.setting)
		}
		clustertest.RunCase(t, tc.name+"/"+tc.kind, options, func(t *testing.T, c *clustertest.Cluster) {
			c.CreateTopic("orders", 2, 3)
			tc.play(t, c, func(memberID string) *kgo.Client { return joinAs(t, c, tc.kind, memberID) })
			if got := awaitDeparture(c); got.Cause() != tc.want || got.Client != "app" || got.Host == "" {
				t.Errorf("the first member went by %+v", got)
			}
			event, _, _ := strings.Cut(tc.want, ":")
			c.Node(1).AwaitPage("/ui/group?id=g", ">"+event+"<")
		})
	}
}
