package cluster

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

var withLogin = []string{
	"listeners=SASL_PLAINTEXT://" + clustertest.ClientIP + ":0", "sasl.enabled.mechanisms=PLAIN", openByDefault[0], "super.users=User:admin",
	`listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_admin="pw" user_ann="pw" user_bob="pw";`,
}

func (f *following) clientOf(user string) *kgo.Client {
	return f.client(f.here, kgo.SASL(plain.Auth{User: user, Pass: "pw"}.AsMechanism()))
}

// writes repeats a user's write to orders until the response has the words.
func (f *following) writes(user, words string) {
	f.t.Helper()
	broker := f.clientOf(user).SeedBrokers()[0]
	f.here.Eventually(user+" gets "+words, func() error {
		req := produceRequest("orders", -1, oneRecord())
		req.Topics[0].TopicID = f.source.Image().Topic("orders").ID
		resp, err := broker.Request(f.ctx, req)
		f.must(err)
		return clustertest.Contains(describe(resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0]), words)
	})
}

// neverWrites is writes, and no attempt may reach the source.
func (f *following) neverWrites(user, words string) {
	f.t.Helper()
	before := f.offsets("orders").LogEnd
	if f.writes(user, words); f.offsets("orders").LogEnd != before {
		f.t.Fatalf("%s has written to the source", user)
	}
}

const acknowledged = "error <nil>"

func TestForwardIsRejectedUntilItsRisksAreAccepted(t *testing.T) {
	for _, tc := range []struct {
		risks  string
		here   []string
		before func(*following, *follow.AddRequest)
	}{
		{risks: "no-authentication,no-authorizer", here: []string{withoutAuthorizer}},
		{risks: "no-authentication,allow-everyone", here: openByDefault},
		{"different-acls", withLogin, func(_ *following, r *follow.AddRequest) { r.NoAccess = true }},
		{"different-acls", withLogin, func(f *following, _ *follow.AddRequest) {
			f.addACLs(f.source, allowing("User:admin", kadm.OpAll).Clusters())
		}},
		{"old-producer-ids", withLogin, func(f *following, _ *follow.AddRequest) {
			_, _, err := f.clientOf("admin").ProducerID(f.ctx)
			f.must(err)
			f.here.Await("the block of producer ids", (*metadata.Image).GaveLowProducerIDs) // the response does not wait for the watch
		}},
	} {
		clustertest.RunCase(t, tc.risks, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			f := newFollowing(t, c, openByDefault...)
			f.here = inMemory(t, c, tc.here...)
			advice := "--accept-risks " + tc.risks
			r := follow.AddRequest{Name: "old", Servers: []string{f.source.Addr("")}, Forward: true, DryRun: true}
			if tc.before != nil {
				tc.before(f, &r)
			}
			if survey := f.add(r); !mentions(survey.Warnings, advice) {
				t.Errorf("the dry run warns of %q", survey.Warnings)
			}
			r.DryRun = false
			_, err := f.here.Follow().Add(f.ctx, r)
			f.rejected(err, advice)

			r.Forward = false
			f.add(r)
			risks := strings.Split(tc.risks, ",")
			f.rejected(f.setForwarding(risks[:len(risks)-1]...), advice)
			f.rejected(f.setForwarding("all"), "not the name of a risk")
			f.must(f.setForwarding(risks...))
		})
	}
}

func (f *following) setForwarding(risks ...string) error {
	_, err := f.here.Follow().SetForwarding(f.ctx, "old", follow.ForwardingRequest{Forward: true, AcceptedRisks: risks})
	return err
}

func TestForwardingAdmitsOnlyTheSourcesWriters(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c, openByDefault...)
		f.here = inMemory(t, c, withLogin...)
		f.source.CreateTopic("orders", 1, 1)
		f.addACLs(f.source, allowing("User:ANONYMOUS", kadm.OpRead, kadm.OpDescribeConfigs).Topics("orders"))
		f.addACLs(f.source, mayWrite("ann"))
		if w := f.add(follow.AddRequest{Forward: true}).Warnings; !mentions(w, "lacks WRITE at the source on orders") || !mentions(w, "locks your applications out") {
			t.Errorf("the warnings are %q", w)
		}
		f.writes("ann", "NOT_ENOUGH_REPLICAS: gregor has not forwarded the batch. The link's user lacks WRITE")
		f.addACLs(f.source, mayWrite("ANONYMOUS"))
		f.writes("ann", acknowledged)
		f.writes("bob", kerr.TopicAuthorizationFailed.Message)

		// An ACL that only this cluster has stops only its principal.
		_, err := kadm.NewClient(f.clientOf("admin")).CreateACLs(f.ctx, mayWrite("bob"))
		f.must(err)
		f.neverWrites("bob", "only one of the two clusters")
		f.writes("ann", acknowledged)
		f.addACLs(f.source, mayWrite("bob"))
		f.writes("bob", acknowledged)
		_, err = f.admin(f.source).DeleteACLs(f.ctx, mayWrite("bob"))
		f.must(err)
		f.writes("bob", "only one of the two clusters")

		denied := kadm.NewACLs().ResourcePatternType(kadm.ACLPatternLiteral).Deny("User:bob").DenyHosts().Operations(kadm.OpWrite).Topics("orders")
		f.addACLs(f.source, denied)
		f.addACLs(f.source, mayWrite("bob"))
		time.Sleep(twoCopies + time.Second)
		_, err = kadm.NewClient(f.clientOf("admin")).DeleteACLs(f.ctx, denied)
		f.must(err)
		f.neverWrites("bob", "only one of the two clusters")

		f.addACLs(f.source, allowing("User:admin", kadm.OpAll).Clusters())
		f.writes("ann", "lacks DESCRIBE on the source cluster")
		f.troubled("", "Nothing is forwarded")
		f.source.Stop()
		time.Sleep(time.Minute)
		f.writes("ann", "may be out of date")
	})
}

func TestWhatALinkNeverForwards(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := &forwarding{following: newFollowing(t, c)}
		f.wiretap, f.conn = f.tapSource(), c.Dial(f.here.Addr(""))
		f.source.CreateTopic("orders", 1, 1)
		f.source.CreateTopic(metadata.SchemasTopic, 1, 1, "cleanup.policy=compact")
		f.commit(f.source, "billing", "orders", 0)
		f.add(follow.AddRequest{Groups: metadata.GroupsByLog})
		f.reaches("orders", 0)
		f.send(oneRecord())
		f.wantError(kerr.NotEnoughReplicas, "after the switch")

		f.must(f.setForwarding(openRisks...))
		for _, topic := range []string{metadata.OffsetsTopic, metadata.SchemasTopic} {
			f.sendAs("__admin_client", produceRequest(topic, -1, sequencedBatch(-1, "a")))
			f.wantError(kerr.NotEnoughReplicas, "internal topics")
		}
		f.wantSent(0)
		f.send(oneRecord())
		f.wantOffsets(0)
		_, err := f.move("billing", toGregor)
		f.rejected(err, "--groups offsets")
	})
}

func TestForwardingOutlastsItsConnections(t *testing.T) {
	testutil.OnlyInFull(t, "simulates more than two minutes of a link")
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := &forwarding{following: newFollowing(t, c, append([]string{"connections.max.reauth.ms=3000"}, withLogin...)...)}
		admin := kadm.NewClient(f.client(f.source, kgo.SASL(plain.Auth{User: "admin", Pass: "pw"}.AsMechanism())))
		_, err := admin.CreateTopic(f.ctx, 1, 1, nil, "orders")
		f.must(err)
		f.add(follow.AddRequest{Forward: true, AcceptedRisks: openRisks, Properties: map[string]string{
			"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN",
			"sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="pw";`,
		}})
		f.reaches("orders", 0)
		// The SASL session expires several times, and then the connection is closed because it is idle.
		for n, pause := range append(slices.Repeat([]time.Duration{500 * time.Millisecond}, 20), 121*time.Second) {
			time.Sleep(pause)
			f.conn = c.Dial(f.here.Addr(""))
			f.send(oneRecord(), oneRecord())
			f.wantOffsets(int64(2*n), int64(2*n+1))
		}
	})
}
