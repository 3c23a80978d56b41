package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// burst mutes a connection for 40 s under the quota of limitLink, which is far beyond the timeout of produceRequest.
var burst = strings.Repeat("x", 50_000)

// limitLink gives the forwarded writes 1 kB/s at the source.
func (f *forwarding) limitLink() {
	f.t.Helper()
	f.limit(f.source, fmt.Sprint("gregor-forward-", f.here.ID()), 1000)
}

func (f *forwarding) limit(n *clustertest.Node, clientID string, bytesPerSecond float64) {
	f.t.Helper()
	altered, err := f.admin(n).AlterClientQuotas(f.ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: &clientID}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: bytesPerSecond}},
	}})
	f.must(err)
	f.must(altered[0].Err)
}

// exceedQuota writes the record at offset 0, and checks that its producer is told to wait.
func (f *forwarding) exceedQuota() {
	f.t.Helper()
	f.send(sequencedBatch(-1, burst))
	resp := &kmsg.ProduceResponse{Version: 9}
	_, err := protocol.ReadResponse(readFrame(f.conn)[4:], resp)
	f.must(err)
	if got := resp.Topics[0].Partitions[0]; got.ErrorCode != 0 || resp.ThrottleMillis < 35_000 {
		f.t.Fatalf("got %s, and a throttle time of %d ms", describe(got), resp.ThrottleMillis)
	}
}

func TestForwardingObeysTheQuotaOfTheSource(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	for name, play := range map[string]func(*forwarding){
		"later batches wait, and are written once and in their order": func(f *forwarding) {
			f.exceedQuota()
			began := time.Now()
			f.send(sequencedBatch(-1, "a"), sequencedBatch(-1, "b"))
			f.troubled("", "producer_byte_rate")
			f.wantSent(1)
			if f.wantOffsets(1, 2); time.Since(began) < 35*time.Second {
				f.t.Errorf("the producer has escaped the quota after %v", time.Since(began))
			}
			f.source.WantValues("orders", burst, "a", "b")
			f.until("the report ends", func(st *follow.Status) bool { return len(st.Troubles) == 0 })
		},
		"batches that are in the socket already do not time out": func(f *forwarding) {
			f.roundTrip.Store(int64(100 * time.Millisecond))
			f.send(sequencedBatch(-1, burst), sequencedBatch(-1, burst), sequencedBatch(-1, "a"))
			f.wantOffsets(0, 1, 2)
			f.wantSent(3)
		},
		"a shorter throttle time of gregor does not hide that of the source": func(f *forwarding) {
			f.limit(f.here, "checkout", 4000)
			f.exceedQuota()
		},
		"another producer does not get the muted connection": func(f *forwarding) {
			f.exceedQuota()
			began := time.Now()
			f.conn = f.cluster.Dial(f.here.Addr(""))
			f.send(sequencedBatch(-1, "a"))
			if f.wantOffsets(1); time.Since(began) > 5*time.Second {
				f.t.Errorf("it has waited for %v without being told", time.Since(began))
			}
		},
		"a producer that has gone will send its backlog again": func(f *forwarding) {
			f.exceedQuota()
			smaller := sequencedBatch(-1, burst[:20_000])
			f.send(smaller, smaller, sequencedBatch(-1, "a")) // on this network, only the second response reveals the close
			f.must(f.conn.Close())
			f.troubled("orders", "has disconnected")
			f.wantSent(3)
		},
		"a waiting batch with acks=0 outlasts its connection": func(f *forwarding) {
			f.exceedQuota()
			f.sendAs("checkout", produceRequest("orders", 0, sequencedBatch(-1, "a")))
			f.must(f.conn.Close())
			f.reaches("orders", 2)
		},
		"a pause withdraws the waiting batches": func(f *forwarding) {
			f.exceedQuota()
			f.send(sequencedBatch(-1, "a"), sequencedBatch(-1, "b"))
			f.setPaused(true)
			f.wantError(kerr.NotEnoughReplicas, "has not forwarded")
			f.wantError(kerr.NotEnoughReplicas, "has not forwarded")
			f.wantSent(1)
		},
		"the cutover does not wait for the quota": func(f *forwarding) {
			f.exceedQuota()
			f.send(sequencedBatch(-1, "a"))
			f.mustSwitch()
			f.wantError(kerr.NotEnoughReplicas, "has not forwarded")
			f.wantSent(1)
		},
	} {
		clustertest.RunCase(t, name, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			f := newForwarding(t, c)
			f.limitLink()
			play(f)
		})
	}
}

// The link sends a backlog at once while the source does not throttle, as between two throttle times of a lasting quota.
func TestBacklogInTheSourcesSocketEndsWithItsProducer(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		const backlog = 12
		f := newForwarding(t, c)
		f.limitLink()
		f.roundTrip.Store(int64(100 * time.Millisecond))
		f.send(sequencedBatch(-1, burst))
		for range backlog {
			f.send(sequencedBatch(-1, burst[:15_000]))
		}
		f.awaitSent(1 + backlog)
		f.wantOffsets(0)
		f.must(f.conn.Close())
		time.Sleep(100 * time.Second) // simulated time, in which the quota would admit much of the backlog
		// On this network, only responses reveal a close: two to the producer, and two to the link.
		if repeated := f.offsets("orders").HighWatermark - 1; repeated > 4 {
			t.Errorf("the source has appended %d of the %d batches that the producer will send again", repeated, backlog)
		}
		f.conn = c.Dial(f.here.Addr(""))
		end := f.offsets("orders").HighWatermark
		f.send(sequencedBatch(-1, "a"))
		f.wantOffsets(end)
		f.mustSwitch()
	})
}

// A producer without idempotence may have any number of requests in flight, and the source handles them one at a time.
func TestBacklogForASlowSourceDoesNotTimeOut(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		const requests = 30
		f := newForwarding(t, c)
		f.produceDelay.Store(int64(time.Second))
		for n := range requests {
			f.send(sequencedBatch(-1, fmt.Sprint(n)))
		}
		for n := range int64(requests) {
			f.wantOffsets(n)
		}
	})
}
