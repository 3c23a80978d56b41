package cluster

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// These tests send the requests of kafka-go's Writer. compat-tests/cluster runs the library itself.

// dialAsKafkaGo begins a connection as kafka-go does.
func dialAsKafkaGo(t *testing.T, c *clustertest.Cluster, node int32) *wire {
	w := dialNode(t, c, node)
	ask[*kmsg.ApiVersionsResponse](w, &kmsg.ApiVersionsRequest{Version: 0})
	return w
}

func (c *ledBy1) kafkaGoRequest(acks int16) *kmsg.ProduceRequest {
	req := produceToAll(c.Image().Topic("t"), protocol.None, make([]byte, 1000))
	req.Version, req.Acks, req.TimeoutMillis = 8, acks, 5000
	return req
}

func (c *ledBy1) wantWrittenAt(offset int64, w *wire, req *kmsg.ProduceRequest) {
	c.t.Helper()
	if p := ask[*kmsg.ProduceResponse](w, req).Topics[0].Partitions[0]; p.ErrorCode != 0 || p.BaseOffset != offset {
		c.t.Errorf("got %v and offset %d, want offset %d", kerr.ErrorForCode(p.ErrorCode), p.BaseOffset, offset)
	}
}

func (c *ledBy1) wantRejected(want *kerr.Error, w *wire, req *kmsg.ProduceRequest) {
	c.t.Helper()
	if p := ask[*kmsg.ProduceResponse](w, req).Topics[0].Partitions[0]; p.ErrorCode != want.Code {
		c.t.Errorf("got %v, want %v", kerr.ErrorForCode(p.ErrorCode), want)
	}
}

func TestFormerLeaderForwardsForKafkaGoUntilItsSecondRefresh(t *testing.T) {
	testutil.OnlyInFull(t, "runs three brokers for half a minute")
	withLedBy1(t, func(t *testing.T, c *ledBy1) {
		c.check(nil, c.elect2())
		time.Sleep(29 * time.Second) // simulated time; kafka.NewWriter refreshes within 15 seconds
		w := dialAsKafkaGo(t, c.Cluster, 1)
		c.wantWrittenAt(0, w, c.kafkaGoRequest(1))
		c.check(nil, w.send(c.kafkaGoRequest(0)))
		c.wantWrittenAt(2, w, c.kafkaGoRequest(-1))
		time.Sleep(time.Second)
		c.wantRejected(kerr.NotLeaderForPartition, w, c.kafkaGoRequest(1))
	})
}

// Other libraries need the error, because it makes them refresh their metadata.
func TestFormerLeaderRejectsOtherProducersOfKafkaGosVersion(t *testing.T) {
	withLedBy1(t, func(t *testing.T, c *ledBy1) {
		c.check(nil, c.elect2())
		named := dialNode(t, c.Cluster, 1)
		ask[*kmsg.ApiVersionsResponse](named, &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "sarama", ClientSoftwareVersion: "1"})
		c.wantRejected(kerr.NotLeaderForPartition, named, c.kafkaGoRequest(1))

		// kafka-python 2.3 sends ApiVersions only on its bootstrap connection.
		c.wantRejected(kerr.NotLeaderForPartition, dialNode(t, c.Cluster, 1), c.kafkaGoRequest(1))

		idempotent := c.kafkaGoRequest(-1)
		idempotent.Topics[0].Partitions[0].Records = batchOf(protocol.BatchParams{Producer: &protocol.Producer{ID: 7}}, 1, 1)
		c.wantRejected(kerr.NotLeaderForPartition, dialAsKafkaGo(t, c.Cluster, 1), idempotent)
	})
}

// An error would make the Writer send a batch again that the new leader has appended.
func TestForwardedBatchOfKafkaGoWaitsForASlowCommit(t *testing.T) {
	withLedBy1(t, func(t *testing.T, c *ledBy1) {
		c.check(nil, c.elect2())
		time.AfterFunc(2*time.Second, c.Network.Cut(clustertest.IP(2), clustertest.IP(3)))
		c.wantWrittenAt(0, dialAsKafkaGo(t, c.Cluster, 1), c.kafkaGoRequest(-1))
	})
}

// withAuthorizerAndQuota passes a connection to broker 1, whose first batch exceeds its quota.
func withAuthorizerAndQuota(t *testing.T, test func(*testing.T, *ledBy1, *wire)) {
	settings := []string{"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true"}
	clustertest.Run(t, clustertest.Options{Nodes: 3, Settings: settings}, func(t *testing.T, cluster *clustertest.Cluster) {
		c := &ledBy1{cluster, t, kadm.NewClient(cluster.Client())}
		c.CreateTopicOn("t", [][]int32{{1, 2, 3}})
		c.check(c.admin.AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
			Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: new("limited")}},
			Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 10}},
		}}))
		limited := dialAsKafkaGo(t, cluster, 1)
		limited.clientID = "limited"
		test(t, c, limited)
	})
}

func (c *ledBy1) allowOnlyDescribe(resource *kadm.ACLBuilder) {
	c.check(c.admin.CreateACLs(c.t.Context(), resource.ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:*").Operations(kadm.OpDescribe)))
	time.Sleep(time.Second) // simulated time, in which all brokers apply the ACL
}

func TestForwardedBatchOfKafkaGoObeysQuotasAndACLs(t *testing.T) {
	withAuthorizerAndQuota(t, func(t *testing.T, c *ledBy1, limited *wire) {
		c.check(nil, c.elect2())
		if resp := ask[*kmsg.ProduceResponse](limited, c.kafkaGoRequest(1)); resp.ThrottleMillis == 0 || resp.Topics[0].Partitions[0].ErrorCode != 0 {
			t.Errorf("got %+v, want a throttled success", resp)
		}

		c.allowOnlyDescribe(kadm.NewACLs().Topics("t"))
		c.wantRejected(kerr.TopicAuthorizationFailed, dialAsKafkaGo(t, c.Cluster, 1), c.kafkaGoRequest(1))
	})
}

// The producer sends to the stopping broker once a second, until it refreshes its metadata.
func TestStoppingBrokerStaysAndForwardsForKafkaGo(t *testing.T) {
	for name, tc := range quickCases(map[string]struct {
		version      int16
		refreshAfter time.Duration
		most         time.Duration
		forwarded    int64
	}{
		"another library":    {version: 9, refreshAfter: time.Minute, most: time.Second},
		"refreshes at once":  {version: 8, most: 3 * time.Second},
		"refreshes later":    {version: 8, refreshAfter: 3 * time.Second, most: 6 * time.Second, forwarded: 3},
		"refreshes too late": {version: 8, refreshAfter: time.Minute, most: 8 * time.Second, forwarded: 6},
	}, "refreshes later") {
		t.Run(name, func(t *testing.T) {
			withLedBy1(t, func(t *testing.T, c *ledBy1) {
				w := dialAsKafkaGo(t, c.Cluster, 1)
				req := c.kafkaGoRequest(-1)
				req.Version = tc.version
				c.wantWrittenAt(0, w, req)
				began := time.Now()
				ended := make(chan struct{})
				go func() {
					defer close(ended)
					for time.Since(began) < tc.refreshAfter {
						time.Sleep(time.Second) // simulated time
						if w.try(req) == nil {
							return // the broker is gone
						}
					}
				}()
				c.Stop(1)
				if took := time.Since(began); took > tc.most {
					t.Errorf("the stop took %v, want at most %v", took, tc.most)
				}
				<-ended
				c.wantWrittenAt(1+tc.forwarded, dialAsKafkaGo(t, c.Cluster, 2), req)
			})
		})
	}
}

// A forwarded request has a tag, with which the new leader charges no quota.
func TestOnlyABrokerMayMarkARequestAsForwarded(t *testing.T) {
	withAuthorizerAndQuota(t, func(t *testing.T, c *ledBy1, limited *wire) {
		c.allowOnlyDescribe(kadm.NewACLs().Clusters())
		req := c.kafkaGoRequest(1)
		req.Version = 10
		req.UnknownTags.Set(29_551, nil)
		if resp := ask[*kmsg.ProduceResponse](limited, req); resp.ThrottleMillis == 0 {
			t.Errorf("got %+v, want a throttle", resp)
		}
	})
}
