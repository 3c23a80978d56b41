package node_test

import (
	"cmp"
	"errors"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/console"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

var localViewer = console.Viewer{Principal: auth.Anonymous, Address: netip.MustParseAddr("127.0.0.1")}

// writeAndRead returns a produce request and a fetch request for one record.
func writeAndRead(topic string, partition int32, value string) (*kmsg.ProduceRequest, *kmsg.FetchRequest) {
	write := kmsg.NewPtrProduceRequest()
	write.Version, write.Acks, write.TimeoutMillis = 9, -1, 5000
	to := kmsg.NewProduceRequestTopic()
	to.Topic = topic
	one := kmsg.NewProduceRequestTopicPartition()
	one.Partition = partition
	one.Records = protocol.AppendBatch(nil, protocol.BatchParams{}, []protocol.Record{{Value: []byte(value)}})
	to.Partitions = append(to.Partitions, one)
	write.Topics = append(write.Topics, to)

	read := kmsg.NewPtrFetchRequest()
	read.Version, read.MaxBytes, read.SessionEpoch = 12, 1<<20, -1
	from := kmsg.NewFetchRequestTopic()
	from.Topic = topic
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition, part.PartitionMaxBytes = partition, 1<<20
	from.Partitions = append(from.Partitions, part)
	read.Topics = append(read.Topics, from)
	return write, read
}

// TestConsoleSeesTheCluster has the pages of one broker show what others lead.
func TestConsoleSeesTheCluster(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 3, Voters: 3, Settings: []string{"http.address=127.0.0.1:0"}}, func(t *testing.T, c *clustertest.Cluster) {
		c.CreateTopic("t", 4, 3)
		img := c.Node(1).Image()
		cluster := c.Node(1).ConsoleCluster()
		for id := range int32(4) {
			leader, _ := img.Topic("t").LeaderOf(id)
			write, read := writeAndRead("t", id, "hello")
			resp, err := cluster.Ask(t.Context(), localViewer, leader, write)
			if err != nil || resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode != 0 {
				t.Fatalf("write to broker %d: %+v, %v", leader, resp, err)
			}
			resp, err = cluster.Ask(t.Context(), localViewer, leader, read)
			if err != nil || !strings.Contains(string(resp.(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches), "hello") {
				t.Errorf("read from broker %d: %+v, %v", leader, resp, err)
			}
		}
		for id := range int32(3) {
			status, page := c.Node(id+1).Do(http.MethodGet, "/ui/topics/t/partitions", "")
			if n := strings.Count(page, `<td class="n">0</td><td class="n">1</td><td class="n">1</td>`); status != http.StatusOK || n != 4 {
				t.Errorf("broker %d shows %d partitions with a record, status %d\n%s", id+1, n, status, page)
			}
		}
	})
}

// TestConsoleHasTheViewersRights goes through what stands before the handlers.
func TestConsoleHasTheViewersRights(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Standalone("http.address=127.0.0.1:0", "super.users=User:admin", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer")
		n.CreateTopic("t", 1, 1)
		n.CreateTopic("hidden", 1, 1)
		cluster := n.ConsoleCluster()
		write, read := writeAndRead("t", 0, "hello")
		for _, req := range []kmsg.Request{write, read} {
			if _, err := cluster.Ask(t.Context(), localViewer, n.ID(), req); !errors.Is(err, kerr.TopicAuthorizationFailed) {
				t.Errorf("%T without a right: %v", req, err)
			}
			admin := console.Viewer{Principal: auth.User("admin"), Address: localViewer.Address}
			if _, err := cluster.Ask(t.Context(), admin, n.ID(), req); err != nil {
				t.Errorf("%T as super user: %v", req, err)
			}
		}
		if _, page := n.Do(http.MethodGet, "/ui/topics", ""); strings.Contains(page, "hidden") {
			t.Errorf("a topic without a right is shown\n%s", page)
		}
		outcomes, err := n.Controller.CreateACLs(t.Context(), []metadata.ACL{{
			ACLResource: metadata.ACLResource{Type: metadata.ACLTopic, Pattern: metadata.ACLPatternLiteral, Name: "t"},
			ACLEntry:    metadata.ACLEntry{Principal: "User:ANONYMOUS", Host: "*", Operation: metadata.ACLDescribe, Permission: metadata.ACLAllow},
		}})
		if err != nil || outcomes[0].Err != nil {
			t.Fatal(err, outcomes)
		}
		if _, page := n.Do(http.MethodGet, "/ui/topics", ""); strings.Contains(page, "hidden") || !strings.Contains(page, `/ui/topics/t"`) {
			t.Errorf("with the right to one topic\n%s", page)
		}
		if status, _ := n.Do(http.MethodGet, "/ui/topics/hidden", ""); status != http.StatusNotFound {
			t.Errorf("the page of a topic without a right: %d", status)
		}
	})
}

func TestEveryBrokerFindsATransaction(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 3, Voters: 3, Settings: []string{"transaction.state.log.num.partitions=3"}}, func(t *testing.T, c *clustertest.Cluster) {
		c.CreateTopic("t", 1, 3)
		cl := c.Node(1).Client(kgo.TransactionalID("pay"))
		producer, _, err := cl.ProducerID(t.Context())
		if err := cmp.Or(err, cl.BeginTransaction(), cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr()); err != nil {
			t.Fatal(err)
		}
		for _, n := range c.Nodes() {
			for topic, want := range map[string]bool{"t": true, "other": false} {
				clustertest.Soon(t, "the answer about "+topic, func() bool {
					found, err := n.ConsoleCluster().InTransaction(t.Context(), producer, topic, 0)
					return err == nil && found == want
				})
			}
		}
	})
}
