package compat

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

const streamsGroupCommand = "org.apache.kafka.tools.streams.StreamsGroupCommand"

// streamsMember joins a Streams group whose only sub-topology reads a topic and
// keeps a state. It has the tasks when it returns, and leaves when it is told to.
func streamsMember(t *testing.T, cl *kgo.Client, group, topic string) (leave func()) {
	t.Helper()
	adm := kadm.NewClient(cl)
	// Answered when the coordinator is there and has loaded its groups.
	for wait := newPatience(); ; time.Sleep(100 * time.Millisecond) {
		if _, err := adm.DescribeGroups(t.Context(), group); err == nil {
			break
		} else if wait.over("") {
			t.Fatal(err)
		}
	}
	found := adm.FindGroupCoordinators(t.Context(), group)[group]
	if found.Err != nil {
		t.Fatal(found.Err)
	}
	coordinator := cl.Broker(int(found.NodeID)) // kgo does not know itself where such requests go
	beat := func(ctx context.Context, change func(*kmsg.StreamsGroupHeartbeatRequest)) *kmsg.StreamsGroupHeartbeatResponse {
		req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
		req.Group, req.MemberID = group, "a-member"
		change(req)
		resp, err := req.RequestWith(ctx, coordinator)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err != nil {
			if ctx.Err() == nil {
				t.Error("heartbeat:", err, resp)
			}
			return nil
		}
		return resp
	}
	none := []kmsg.TaskIDs{}
	process := "a-process"
	resp := beat(t.Context(), func(r *kmsg.StreamsGroupHeartbeatRequest) {
		r.RebalanceTimeoutMillis, r.ProcessID = 60_000, &process
		r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = none, none, none
		r.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{
			SubtopologyID: "0", SourceTopics: []string{topic}, StateChangelogTopics: []kmsg.TopicInfo{{Topic: group + "-store-changelog"}},
		}}}
	})
	owned := none
	for wait := newPatience(); len(owned) == 0; time.Sleep(100 * time.Millisecond) {
		if resp == nil || wait.over("") {
			t.Fatalf("no tasks: %+v", resp)
		}
		owned = append(none, resp.ActiveTasks...)
		epoch := resp.MemberEpoch
		resp = beat(t.Context(), func(r *kmsg.StreamsGroupHeartbeatRequest) {
			r.MemberEpoch = epoch
			r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = owned, none, none
		})
	}
	epoch := resp.MemberEpoch
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for tick := time.NewTicker(3 * time.Second); ; {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
				if beat(ctx, func(r *kmsg.StreamsGroupHeartbeatRequest) { r.MemberEpoch = epoch }) == nil {
					return
				}
			}
		}
	}()
	return func() {
		stop()
		<-done
		beat(t.Context(), func(r *kmsg.StreamsGroupHeartbeatRequest) { r.MemberEpoch = -1 })
	}
}

// TestStreamsGroupCommand: everything that Kafka's tool for Streams groups can do,
// with a member and without.
func TestStreamsGroupCommand(t *testing.T) {
	needAll(t)
	onAll(t, func(t *testing.T, b *harness.Broker) {
		topic := createTopic(t, b, 2)
		record := harness.Record{Topic: topic, Timestamp: -1, Value: []byte("v")} // retention would soon delete a record of the time 0
		if _, err := harness.Produce(franz(t, b), t.TempDir(), []harness.Record{record, record}, "-"); err != nil {
			t.Fatal(err)
		}
		group := "app-" + topicName(t)
		cl := franz(t, b)
		leave := streamsMember(t, cl.Raw(), group, topic)
		table := func(lines ...string) string {
			for i, line := range lines {
				lines[i] = strings.ReplaceAll(line, " ", " +")
			}
			return "(^|\n)" + strings.Join(lines, " *\n") + " *\n"
		}
		run := func(name, want string, fails bool, args ...string) {
			s := toolStep{name: name, class: streamsGroupCommand, args: args, want: want, fails: fails}
			t.Run(name, func(t *testing.T) { s.run(t, b) })
		}
		run("list", table(group), false, "--list")
		run("list states", table(group+" Stable"), false, "--list", "--state")
		run("describe members", table("GROUP MEMBER PROCESS CLIENT-ID ASSIGNMENTS", group+" a-member a-process .* ACTIVE: 0:\\[0,1\\];"), false, "--describe", "--group", group, "--members")
		run("describe members verbosely", "a-member +streams +[0-9]+ +a-process .*ACTIVE: 0:\\[0,1\\]; TARGET-ACTIVE: 0:\\[0,1\\];", false, "--describe", "--group", group, "--members", "--verbose")
		run("describe state", "GROUP .*"+group+" .*\\(1\\) +sticky +Stable +1", false, "--describe", "--group", group, "--state")
		run("describe offsets", table(group+" "+topic+" 0 - - 2 2"), false, "--describe", "--group", group, "--offsets", "--verbose")
		run("describe topology", "No topology description is stored for streams group '"+group+"'", true, "--describe", "--group", group, "--topology")
		run("reset with a member", "is inactive, but the current state is Stable", false, "--reset-offsets", "--group", group, "--all-input-topics", "--to-earliest", "--execute")
		run("delete with a member", "could not be deleted|not empty|NonEmpty|GroupNotEmpty", false, "--delete", "--group", group)
		leave()
		var offsets kadm.Offsets // without any, the tool does not know the topic as the group's
		offsets.AddOffset(topic, 0, 1, -1)
		offsets.AddOffset(topic, 1, 0, -1)
		if err := cl.Admin().CommitAllOffsets(t.Context(), group, offsets); err != nil {
			t.Fatal(err)
		}
		run("list the empty one", table(group+" Empty"), false, "--list", "--state", "empty")
		run("reset", table("GROUP TOPIC PARTITION NEW-OFFSET")+".*"+group+" +"+topic+" +0 +2", false, "--reset-offsets", "--group", group, "--input-topic", topic, "--to-latest", "--execute")
		run("delete offsets", "Request succeeded for deleting offsets from group "+group+".*"+topic+" +0 +Successful", false, "--delete-offsets", "--group", group, "--input-topic", topic+":0")
		run("delete", "Deletion of requested streams groups \\('"+group+"'\\) was successful", false, "--delete", "--group", group, "--delete-all-internal-topics")
		if topics, err := cl.Admin().ListTopics(t.Context()); err != nil || topics.Has(group+"-store-changelog") {
			t.Error("the changelog is there still", err)
		}
	})
}
