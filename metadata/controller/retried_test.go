package controller

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
)

func TestRemovalWhoseAnswerIsLost(t *testing.T) {
	var lose atomic.Bool
	w, _ := threeBrokers(t, nil, func(o *Options) {
		call := o.Call
		o.Call = func(ctx context.Context, node int32, message []byte) ([]byte, error) {
			answer, err := call(ctx, node, message)
			if lose.Swap(false) {
				return nil, errCut
			}
			return answer, err
		}
	})
	c, ctx := w.nodes[2], testContext(t)
	replicated(t, c, 1)
	user := metadata.ScramID{User: "bob", Mechanism: metadata.ScramSHA256}
	_, err1 := c.AlterScram(ctx, nil, []metadata.ScramUpsertion{{ScramID: user, Iterations: 4096}})
	_, err2 := c.ChangeTokens(ctx, []metadata.TokenChange{{New: &metadata.Token{ID: "a", Owner: "User:bob", Expires: 9, Most: 9}}})
	_, err3 := c.Reassign(ctx, []metadata.Reassignment{{Topic: "t", Replicas: []int32{2}}}, true)
	if err := errors.Join(err1, err2, err3); err != nil {
		t.Fatal(err)
	}
	// The second round finds nothing to remove, and has to say so.
	for _, lost := range []bool{true, false} {
		lose.Store(lost)
		if r, err := c.AlterScram(ctx, []metadata.ScramID{user}, nil); err != nil || (r[0].Err == nil) != lost {
			t.Errorf("user, answer lost %v: %+v, %v", lost, r, err)
		}
		lose.Store(lost)
		if r, err := c.ChangeTokens(ctx, []metadata.TokenChange{{ID: "a", By: "User:bob", Period: -1}}); err != nil || (r[0].Err == nil) != lost {
			t.Errorf("token, answer lost %v: %+v, %v", lost, r, err)
		}
		lose.Store(lost)
		if r, err := c.Reassign(ctx, []metadata.Reassignment{{Topic: "t"}}, true); err != nil || (r[0].Err == nil) != lost {
			t.Errorf("reassignment, answer lost %v: %+v, %v", lost, r, err)
		}
	}
}

var (
	bobReads = metadata.ACL{
		ACLResource: metadata.ACLResource{Type: metadata.ACLTopic, Pattern: metadata.ACLPatternLiteral, Name: "t"},
		ACLEntry:    metadata.ACLEntry{Principal: "User:bob", Host: "*", Operation: metadata.ACLRead, Permission: metadata.ACLAllow},
	}
	allACLs = []metadata.ACLFilter{{
		Type: metadata.ACLResourceAny, Pattern: metadata.ACLPatternAny, Operation: metadata.ACLOperationAny, Permission: metadata.ACLPermissionAny,
	}}
)

// lossy returns the controller, with the topic t, and a broker. After lose, the response to the broker's next call of an
// operation is lost, and meanwhile runs before the broker notices.
func lossy(t *testing.T) (controller, broker *Controller, lose func(op string, meanwhile func())) {
	type loss struct {
		op        string
		meanwhile func()
	}
	var next atomic.Pointer[loss]
	w, _ := threeBrokers(t, nil, func(o *Options) {
		call := o.Call
		o.Call = func(ctx context.Context, node int32, message []byte) ([]byte, error) {
			answer, err := call(ctx, node, message)
			if l := next.Load(); l != nil && l.op == rpc.NameOf(message) {
				next.Store(nil)
				l.meanwhile()
				return nil, errCut
			}
			return answer, err
		}
	})
	replicated(t, w.nodes[2], 1)
	return w.nodes[1], w.nodes[2], func(op string, meanwhile func()) { next.Store(&loss{op, meanwhile}) }
}

func TestLostResponseChangesNoResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, c, lose := lossy(t)
		ctx, nothing := t.Context(), func() {}
		lose(opAlterScram.name, nothing)
		if r, err := c.AlterScram(ctx, []metadata.ScramID{{User: "never", Mechanism: metadata.ScramSHA256}}, nil); err != nil || !errors.Is(r[0].Err, kerr.ResourceNotFound) {
			t.Errorf("a user that never existed: %+v, %v", r, err)
		}
		lose(opUnregisterBroker.name, nothing)
		if r, err := c.UnregisterBroker(ctx, 77); err != nil || !errors.Is(r.Err, kerr.BrokerIDNotRegistered) {
			t.Errorf("a broker that never existed: %+v, %v", r, err)
		}
		for _, want := range []error{nil, kerr.InvalidPartitions} {
			lose(opCreatePartitions.name, nothing)
			if r := c.CreatePartitions(ctx, []metadata.NewPartitions{{Topic: "t", Count: 2}}, false); !errors.Is(r[0].Err, want) {
				t.Errorf("two partitions: %+v, want %v", r, want)
			}
		}
		for _, want := range []error{nil, kerr.TopicAlreadyExists} {
			lose(opCreateTopics.name, nothing)
			r := c.CreateTopics(ctx, []metadata.NewTopic{{Name: "u", Partitions: 3, ReplicationFactor: 1}}, false)
			if !errors.Is(r[0].Err, want) || want == nil && (r[0].ID != c.Image().Topic("u").ID || r[0].Partitions != 3) {
				t.Errorf("a new topic: %+v, want %v", r, want)
			}
		}
		if _, err := c.CreateACLs(ctx, []metadata.ACL{bobReads}); err != nil {
			t.Fatal(err)
		}
		lose(opDeleteACLs.name, nothing)
		if r, err := c.DeleteACLs(ctx, allACLs); err != nil || r[0].Err != nil || len(r[0].Deleted) != 1 {
			t.Errorf("an ACL: %+v, %v", r, err)
		}
		byName, byID := c.Image().Topic("t"), c.Image().Topic("u")
		lose(opDeleteTopics.name, nothing)
		r := c.DeleteTopics(ctx, []metadata.TopicRef{{Name: "never"}, {Name: "t"}, {ID: byID.ID}, {ID: metadata.ID{7}}})
		if !errors.Is(r[0].Err, kerr.UnknownTopicOrPartition) || r[1].Err != nil || r[1].ID != byName.ID || r[2].Err != nil || r[2].Name != "u" ||
			!errors.Is(r[3].Err, kerr.UnknownTopicID) {
			t.Errorf("topics: %+v", r)
		}
	})
}

func TestRepeatedDeletionSparesTheNextTopicOfThatName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		controller, broker, lose := lossy(t)
		lose(opDeleteTopics.name, func() { create(t, controller, "t", 1) })
		r := broker.DeleteTopics(t.Context(), []metadata.TopicRef{{Name: "t"}})
		if !errors.Is(r[0].Err, kerr.RequestTimedOut) || controller.Image().Topic("t") == nil {
			t.Errorf("%+v; the new topic is %v", r, controller.Image().Topic("t"))
		}
	})
}

func TestRepeatedCreationBringsNoTopicIDBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		controller, broker, lose := lossy(t)
		var deleted metadata.TopicResult
		lose(opCreateTopics.name, func() { deleted = controller.DeleteTopics(t.Context(), []metadata.TopicRef{{Name: "u"}})[0] })
		if created := create(t, broker, "u", 1); deleted.Err != nil || created.ID == deleted.ID {
			t.Errorf("deleted %+v, and then created %+v", deleted, created)
		}
	})
}

// The operator gives up on a broker that is cut off, deletes the topic through another broker, and creates it again.
func TestDeletionThatHasWaitedSparesTheNextTopicOfItsName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var cutOff atomic.Bool
		w, _ := threeBrokers(t, nil, func(o *Options) {
			call := o.Call
			o.Call = func(ctx context.Context, node int32, message []byte) ([]byte, error) {
				if cutOff.Load() && rpc.NameOf(message) == opDeleteTopics.name {
					return nil, rpc.ErrNotSent
				}
				return call(ctx, node, message)
			}
		})
		controller, ctx, refs := w.nodes[1], t.Context(), []metadata.TopicRef{{Name: "t"}}
		replicated(t, w.nodes[2], 1)
		cutOff.Store(true)
		late := make(chan []metadata.TopicResult)
		go func() { late <- w.nodes[2].DeleteTopics(ctx, refs) }()
		time.Sleep(10 * time.Second)
		if r := controller.DeleteTopics(ctx, refs); r[0].Err != nil {
			t.Fatal(r)
		}
		replicated(t, controller, 1)
		cutOff.Store(false)
		if r := <-late; !errors.Is(r[0].Err, kerr.RequestTimedOut) || controller.Image().Topic("t") == nil {
			t.Errorf("%+v, and the new topic is %v", r, controller.Image().Topic("t"))
		}
	})
}
