package handler_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/handler"
	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/coordinator/txn"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
)

// TestWritesWithoutController: a broker that has no session, as all while no controller
// answers, takes what is written with acks=1 once the followers have it. Where they follow
// somebody else by now, the client is sent away soon.
func TestWritesWithoutController(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		p.createBoth("t", 1, nil)
		p.first.isolated.Store(true)
		write := func() (answered chan *kmsg.ProduceResponse) {
			answered = make(chan *kmsg.ProduceResponse, 1)
			go func() { answered <- ask[*kmsg.ProduceResponse](p.first, p.writeTo("t", 1, 0), 13) }()
			synctest.Wait()
			if len(answered) > 0 {
				t.Errorf("answered at once: %+v", (<-answered).Topics)
			}
			return answered
		}
		answered := write()
		res, err := p.first.partition("t", 0).Read(replication.ReadOptions{
			Offset: 1, MaxBytes: 1, ReplicaID: 2, BrokerEpoch: -1, CurrentLeaderEpoch: 0, LastFetchedEpoch: -1,
		})
		if err != nil {
			t.Fatal(err)
		}
		res.Slice.Release()
		began := time.Now()
		if rp := (<-answered).Topics[0].Partitions[0]; rp.ErrorCode != 0 || rp.BaseOffset != 0 {
			t.Errorf("the follower has it: %+v", rp)
		}
		if waited := time.Since(began); waited > 0 {
			t.Errorf("answered after %v", waited)
		}
		if rp := (<-write()).Topics[0].Partitions[0]; rp.ErrorCode != kerr.NotLeaderForPartition.Code {
			t.Errorf("nobody confirms it: %+v", rp)
		}
		if waited := time.Since(began); waited > 5*time.Second {
			t.Errorf("sent away after %v", waited)
		}
		end := p.first.partition("t", 0).Snapshot().LogEnd
		if rp := ask[*kmsg.ProduceResponse](p.first, p.writeTo("t", 1, 0), 13).Topics[0].Partitions[0]; rp.ErrorCode != kerr.NotLeaderForPartition.Code {
			t.Errorf("nor the next: %+v", rp)
		}
		if now := p.first.partition("t", 0).Snapshot().LogEnd; now != end {
			t.Errorf("what is refused was written: the log ends at %d, before at %d", now, end)
		}
	})
}

func TestIsolatedLeaderDisconnectsAProducerThatItCannotVerify(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		p.createBoth("t", 1, nil)
		conn, req := &handler.ConnInfo{Listener: "PLAINTEXT"}, p.writeTo("t", -1, 0)
		req.Version, req.TransactionID = 13, new("id")
		params := protocol.BatchParams{Transactional: true, Producer: &protocol.Producer{ID: 7}}
		req.Topics[0].Partitions[0].Records = protocol.AppendBatch(nil, params, []protocol.Record{{}})
		for i, isolated := range []bool{false, false, true, false, true, true} {
			p.first.isolated.Store(isolated)
			resp, err := p.first.answerOn(t.Context(), conn, req)
			if err != nil {
				t.Fatal(err)
			}
			if code := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode; code != kerr.NotEnoughReplicas.Code || conn.Misdirected != (i == 5) {
				t.Errorf("write %d: error %d, disconnected: %v", i, code, conn.Misdirected)
			}
			time.Sleep(10 * time.Second) // simulated time, longer than unverifiedTimeout
		}
	})
}

// stuckTransactions is a coordinator whose records are not committed.
type stuckTransactions struct{ runtime.Caller[*txn.Shard] }

func (stuckTransactions) Call(ctx context.Context, _ int32, _ runtime.Handler[*txn.Shard]) (any, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestIsolatedTransactionCoordinatorRespondsSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		p.createBoth(metadata.TransactionsTopic, 1, nil)
		p.first.Transactions = stuckTransactions{}
		for isolated, want := range map[bool]time.Duration{false: 30 * time.Second, true: 5 * time.Second} {
			p.first.isolated.Store(isolated)
			began := time.Now()
			resp := ask[*kmsg.EndTxnResponse](p.first, &kmsg.EndTxnRequest{TransactionalID: "id"}, 4)
			if resp.ErrorCode != kerr.CoordinatorNotAvailable.Code || time.Since(began) != want {
				t.Errorf("isolated %v: error %d after %v", isolated, resp.ErrorCode, time.Since(began))
			}
		}
	})
}
