package cluster

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/link/cutover"
	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// following is a source, and a cluster that is to follow it.
type following struct {
	cluster      *clustertest.Cluster
	t            *testing.T
	ctx          context.Context //nolint:containedctx // the test's time
	source, here *clustertest.Node
	// bootstrap is an address that outlasts restarts of the source, or empty.
	bootstrap string
}

// inMemory starts a standalone node that the nodes of the cluster can reach.
func inMemory(t *testing.T, c *clustertest.Cluster, lines ...string) *clustertest.Node {
	t.Helper()
	if c.Network != nil {
		lines = append([]string{"listeners=PLAINTEXT://" + clustertest.ClientIP + ":0"}, lines...)
	}
	return c.Standalone(slices.Concat([]string{"log.dirs=/data"}, fewShards, lines)...)
}

func newFollowing(t *testing.T, c *clustertest.Cluster, ofSource ...string) *following {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	return &following{cluster: c, t: t, ctx: ctx, source: inMemory(t, c, ofSource...), here: inMemory(t, c, withoutAuthorizer)}
}

func (f *following) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *following) client(n *clustertest.Node, opts ...kgo.Opt) *kgo.Client {
	f.t.Helper()
	defaults := []kgo.Opt{kgo.SeedBrokers(n.Addr("")), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(10 * time.Millisecond)}
	return f.cluster.Client(append(defaults, opts...)...)
}

func (f *following) admin(n *clustertest.Node) *kadm.Client { return kadm.NewClient(f.client(n)) }

func (f *following) add(r follow.AddRequest) *follow.Survey {
	f.t.Helper()
	r.Name, r.Servers = "old", []string{cmp.Or(f.bootstrap, f.source.Addr(""))}
	survey, err := f.here.Follow().Add(f.ctx, r)
	f.must(err)
	return survey
}

// until polls: the status is put together on request, and has no event.
func (f *following) until(what string, done func(*follow.Status) bool) {
	f.t.Helper()
	f.here.Eventually(what, func() error {
		st, err := f.here.Follow().Status(f.ctx)
		if err != nil {
			f.t.Fatalf("%s: %v; %+v", what, err, st)
		}
		if st == nil || !done(st) {
			return fmt.Errorf("the status is %+v", st)
		}
		return nil
	})
}

func (f *following) reaches(topic string, end int64) {
	f.t.Helper()
	f.until(fmt.Sprint(topic, " reaches ", end), func(*follow.Status) bool {
		p, err := f.here.Partitions.Partition(topic, 0)
		return err == nil && p.Snapshot().HighWatermark == end
	})
}

func (f *following) troubled(topic, words string) {
	f.t.Helper()
	f.until("trouble: "+words, func(st *follow.Status) bool {
		return slices.ContainsFunc(st.Troubles, func(t follow.Trouble) bool { return t.Topic == topic && strings.Contains(t.What, words) })
	})
}

// lookNow has the duty look at the source at once, as it does after each change of the link.
func (f *following) lookNow() {
	f.t.Helper()
	f.must(f.here.Follow().Change(f.ctx, "old", follow.Change{Rate: new(f.here.Image().Link().Rate + 1<<30)}))
}

func (f *following) switchOver(r follow.SwitchRequest) *follow.SwitchResult {
	f.t.Helper()
	result, err := f.here.Follow().Switch(f.ctx, "old", r)
	f.must(err)
	return result
}

// switchExpires wants a switch to give up, and to name the words as the reason. The reason is what the switch has waited for last.
func (f *following) switchExpires(words string) {
	f.t.Helper()
	r := f.switchOver(follow.SwitchRequest{Wait: true, PatienceMs: 2000})
	if r.Switched || !r.GaveUp || f.here.Image().Link().State != metadata.LinkShadow || !strings.Contains(r.Refusal, words) {
		f.t.Fatalf("want %q: %+v", words, r)
	}
}

func (f *following) mustSwitch() {
	f.t.Helper()
	if result := f.switchOver(follow.SwitchRequest{Wait: true}); !result.Switched {
		f.t.Fatalf("no switch: %+v", result)
	}
}

func cutoverOf(n *clustertest.Node) *cutover.Coordinators {
	return clustertest.Part[*cutover.Coordinators](n, "cutover")
}

// listen takes a free port of the clients' machine until the test ends.
func listen(t *testing.T, c *clustertest.Cluster) net.Listener {
	l, err := c.Network.Host(clustertest.ClientIP).Listen(t.Context(), "tcp", clustertest.ClientIP+":0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

func (f *following) offsets(topic string) replication.Snapshot {
	f.t.Helper()
	p, err := f.here.Partitions.Partition(topic, 0)
	f.must(err)
	return p.Snapshot()
}

// begins opens a transaction with one record.
func (f *following) begins(n *clustertest.Node, id, topic, value string) *kgo.Client {
	f.t.Helper()
	c := f.client(n, kgo.TransactionalID(id))
	f.must(c.BeginTransaction())
	f.must(c.ProduceSync(f.ctx, &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr())
	return c
}

var openByDefault = []string{"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true"}

func (f *following) strays(r follow.StraysRequest) *follow.Strays {
	f.t.Helper()
	strays, err := f.here.Follow().Strays(f.ctx, "old", r)
	f.must(err)
	return strays
}

func (f *following) addACLs(n *clustertest.Node, acls *kadm.ACLBuilder) {
	f.t.Helper()
	created, err := f.admin(n).CreateACLs(f.ctx, acls)
	f.must(err)
	for _, a := range created {
		f.must(a.Err)
	}
}

func allowing(user string, ops ...kadm.ACLOperation) *kadm.ACLBuilder {
	return kadm.NewACLs().ResourcePatternType(kadm.ACLPatternLiteral).Allow(user).AllowHosts().Operations(ops...)
}

func mentions(texts []string, words string) bool {
	return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(text, words) })
}

// blocked waits for an obstacle, and checks that it stops a switch.
func (f *following) blocked(words string) {
	f.t.Helper()
	f.lookNow()
	f.troubled("", words)
	if r := f.switchOver(follow.SwitchRequest{}); r.Switched || !strings.Contains(r.Refusal, words) {
		f.t.Fatalf("without --wait: %+v", r)
	}
	if r := f.switchOver(follow.SwitchRequest{Wait: true, PatienceMs: 2500}); r.Switched {
		f.t.Fatalf("with --wait: %+v", r)
	}
}

// relay listens at an address of its own. It connects each client to the address that to returns, and calls
// before ahead of each piece of a request.
func (f *following) relay(to func() string, before func()) string {
	l, network := listen(f.t, f.cluster), f.cluster.Network.Host(clustertest.ClientIP)
	go func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			server, err := network.DialContext(f.ctx, "tcp", to())
			if err != nil {
				_ = client.Close()
				continue
			}
			go func() {
				defer client.Close()
				_, _ = io.Copy(client, server)
			}()
			go func() {
				defer server.Close()
				buf := make([]byte, 64<<10)
				for n, err := client.Read(buf); err == nil; n, err = client.Read(buf) {
					before()
					_, _ = server.Write(buf[:n])
				}
			}()
		}
	}()
	return l.Addr().String()
}

func (f *following) commit(n *clustertest.Node, group, topic string, offset int64) {
	f.t.Helper()
	f.must(f.admin(n).CommitAllOffsets(f.ctx, group, kadm.Offsets{topic: {0: {Topic: topic, At: offset, LeaderEpoch: -1}}}))
}

// committedAt is a group's offset here in the first partition of a topic, or -1.
func (f *following) committedAt(group, topic string) int64 {
	f.t.Helper()
	offsets, err := f.admin(f.here).FetchOffsets(f.ctx, group)
	f.must(err)
	if o, found := offsets.Lookup(topic, 0); found {
		return o.At
	}
	return -1
}

func oneRecord() []byte {
	return protocol.AppendBatch(nil, protocol.BatchParams{LeaderEpoch: -1, BaseTimestamp: time.Now().UnixMilli()}, []protocol.Record{{Value: []byte("v")}})
}
