package node_test

import (
	"crypto/tls"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	saslplain "github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/netstore"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// controllersClient asks the controllers' listener of a node.
type controllersClient struct {
	t  *testing.T
	cl *kgo.Client
}

func askControllers(t *testing.T, n *clustertest.Node, opts ...kgo.Opt) controllersClient {
	t.Helper()
	cl := n.Client(append(opts, kgo.SeedBrokers(n.QuorumAddress()), kgo.RequestRetries(0))...)
	return controllersClient{t, cl}
}

func (c controllersClient) ask(req kmsg.Request) kmsg.Response {
	c.t.Helper()
	resp, err := c.cl.SeedBrokers()[0].Request(c.t.Context(), req)
	if err != nil {
		c.t.Fatalf("%s: %v", kmsg.NameForKey(req.Key()), err)
	}
	return resp
}

func (c controllersClient) describe() *kmsg.DescribeClusterResponse {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.EndpointType = 2
	return c.ask(req).(*kmsg.DescribeClusterResponse)
}

func registered(id int32) func(*metadata.Image) bool {
	return func(img *metadata.Image) bool { return img.Controller(id) != nil }
}

// TestControllersAdministerTheCluster: a controller that is no broker tells of the
// controllers and takes what changes the cluster.
func TestControllersAdministerTheCluster(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 2, Voters: 1, SeparateRoles: true}, func(t *testing.T, c *clustertest.Cluster) {
		c.Node(1).Await("registration", registered(1))
		c.Node(1).Await("a broker", clustertest.Serving(1))
		a := askControllers(t, c.Node(1))
		d := a.describe()
		if d.ErrorCode != 0 || d.ControllerID != 1 || d.EndpointType != 2 || len(d.Brokers) != 1 || d.Brokers[0].NodeID != 1 || d.Brokers[0].Port != 9093 {
			t.Errorf("%+v", d)
		}
		req := kmsg.NewPtrCreateTopicsRequest()
		topic := kmsg.NewCreateTopicsRequestTopic()
		topic.Topic, topic.NumPartitions, topic.ReplicationFactor = "t", 3, 1
		req.Topics, req.TimeoutMillis = append(req.Topics, topic), 10_000
		if r := a.ask(req).(*kmsg.CreateTopicsResponse).Topics[0]; r.ErrorCode != 0 || r.NumPartitions != 3 {
			t.Errorf("%+v", r)
		}
		c.Node(2).Await("the topic", func(img *metadata.Image) bool { return img.Topic("t") != nil })
		quorum := a.ask(kmsg.NewPtrDescribeQuorumRequest()).(*kmsg.DescribeQuorumResponse)
		if quorum.ErrorCode != 0 {
			t.Errorf("%+v", quorum)
		}

		// What is forgotten registers again while it runs, but the one that leads stays.
		unregister := kmsg.NewPtrUnregisterControllerRequest()
		unregister.ControllerID = 1
		if r := a.ask(unregister).(*kmsg.UnregisterControllerResponse); r.ErrorCode != kerr.InvalidRequest.Code {
			t.Errorf("%+v", r)
		}
		if _, err := c.Node(2).Controller.RegisterController(t.Context(), metadata.ControllerNode{ID: 9, Endpoint: metadata.Endpoint{Host: "gone", Port: 1}}); err != nil {
			t.Fatal(err)
		}
		unregister.ControllerID = 9
		for _, want := range []int16{0, kerr.ControllerIDNotRegistered.Code} {
			if r := a.ask(unregister).(*kmsg.UnregisterControllerResponse); r.ErrorCode != want {
				t.Errorf("%+v, want %d", r, want)
			}
		}
	})
}

// Clients repeat a request after a closed connection, but report an error code such as BROKER_NOT_AVAILABLE to the user.
func TestStoppingControllerLeavesRequestsWithoutAResponse(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1, Voters: 1, SeparateRoles: true}, func(t *testing.T, c *clustertest.Cluster) {
		c.Node(1).Await("registration", registered(1))
		a := askControllers(t, c.Node(1))
		a.describe()
		defer c.Network.Unplug(netstore.IP)() // so that the request is under way
		failed := make(chan error)
		go func() {
			_, err := a.cl.SeedBrokers()[0].Request(t.Context(), &kmsg.UnregisterBrokerRequest{BrokerID: 7})
			failed <- err
		}()
		synctest.Wait()
		c.Stop(1)
		if <-failed == nil {
			t.Error("the request has a response")
		}
	})
}

// TestControllersAskForRights: as brokers do, of users who show who they are.
func TestControllersAskForRights(t *testing.T) {
	t.Parallel()
	authority := testutil.NewAuthority(t)
	c := newEtcdCluster(t, 1, clustertest.SecureBetweenNodes(t, authority, "SASL_SSL")...)
	c.start(bothRoles, 1)
	c.Node(1).Await("registration", registered(1))
	as := func(user string) controllersClient {
		return askControllers(t, c.Node(1), kgo.DialTLSConfig(authority.Client("")), kgo.SASL(saslplain.Auth{User: user, Pass: user + "-secret"}.AsMechanism()))
	}
	envelope := func() string {
		conn, err := tls.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", c.ports[1]), authority.Client(""))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		w := &wire{t, conn}
		if got := w.say("hs PLAIN") + w.say("sa ~alice~alice-secret"); got != "00" {
			t.Fatalf("alice is not let in: %s", got)
		}
		return w.say("envelope")
	}
	alice, admin := as("alice"), as("admin")
	if d := alice.describe(); d.ErrorCode != kerr.ClusterAuthorizationFailed.Code || len(d.Brokers) != 0 {
		t.Errorf("without rights: %+v", d)
	}
	if got := envelope(); got != "denied" {
		t.Errorf("an envelope without rights is %s", got)
	}
	if d := admin.describe(); d.ErrorCode != 0 || len(d.Brokers) != 1 {
		t.Errorf("a super user: %+v", d)
	}
	grant := kmsg.NewPtrCreateACLsRequest()
	for _, operation := range []kmsg.ACLOperation{kmsg.ACLOperationAlter, kmsg.ACLOperationClusterAction} {
		e := kmsg.NewCreateACLsRequestCreation()
		e.ResourceType, e.ResourceName, e.ResourcePatternType = kmsg.ACLResourceTypeCluster, metadata.ACLClusterName, kmsg.ACLResourcePatternTypeLiteral
		e.Principal, e.Host, e.Operation, e.PermissionType = "User:alice", "*", operation, kmsg.ACLPermissionTypeAllow
		grant.Creations = append(grant.Creations, e)
	}
	for _, r := range admin.ask(grant).(*kmsg.CreateACLsResponse).Results {
		if r.ErrorCode != 0 {
			t.Fatalf("%+v", r)
		}
	}
	if d := alice.describe(); d.ErrorCode != 0 || len(d.Brokers) != 1 {
		t.Errorf("with ALTER: %+v", d)
	}
	if got := envelope(); got != "answered" {
		t.Errorf("an envelope with CLUSTER_ACTION is %s", got)
	}
}

// TestAnyNodeTakesRequests: what only the controller decides is asked of any
// broker, and known there when it is answered.
func TestAnyNodeTakesRequests(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 3, Voters: 3}, func(t *testing.T, c *clustertest.Cluster) {
		for id, n := range c.Nodes() {
			c.Node(id).Await("three brokers", clustertest.Serving(3))
			name := fmt.Sprintf("t%d", id)
			r := n.Controller.CreateTopics(t.Context(), []metadata.NewTopic{{Name: name, Partitions: 3, ReplicationFactor: 3}}, false)
			if r[0].Err != nil || n.Image().Topic(name) == nil {
				t.Errorf("node %d: %+v", id, r)
			}
			r = n.Controller.CreateTopics(t.Context(), []metadata.NewTopic{{Name: name, Partitions: 3, ReplicationFactor: 3}}, false)
			if !errors.Is(r[0].Err, kerr.TopicAlreadyExists) || r[0].Message == "" {
				t.Errorf("node %d, asked twice: %+v", id, r)
			}
			p := n.Image().Topic(name).Partitions[0]
			change := metadata.ISRChange{Topic: n.Image().Topic(name).ID, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch}
			for _, m := range p.Replicas {
				change.NewISR = append(change.NewISR, metadata.ISRMember{BrokerID: m, BrokerEpoch: n.Image().Broker(m).Epoch})
			}
			want := error(nil)
			if p.Leader != id {
				want = kerr.InvalidRequest
			}
			if got := n.Controller.AlterPartition(t.Context(), []metadata.ISRChange{change}); !errors.Is(got[0].Err, want) {
				t.Errorf("node %d: %+v, want %v", id, got, want)
			}
			if _, _, err := n.Controller.AllocateProducerIDs(t.Context()); err != nil {
				t.Error(err)
			}
		}
		deleted := c.Node(1).Controller.DeleteTopics(t.Context(), []metadata.TopicRef{{Name: "t1"}, {Name: "t2"}, {Name: "none"}})
		if deleted[0].Err != nil || deleted[1].Err != nil || !errors.Is(deleted[2].Err, kerr.UnknownTopicOrPartition) {
			t.Errorf("%+v", deleted)
		}
	})
}

func TestDescribeQuorumAwaitsAnElection(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 2, Voters: 1, SeparateRoles: true}, func(t *testing.T, c *clustertest.Cluster) {
		c.Stop(1)
		c.Node(2).Await("no controller", func(img *metadata.Image) bool { return img.ControllerID() < 0 })
		req, client := kmsg.NewPtrDescribeQuorumRequest(), c.Node(2).Client()
		req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: metadata.ClusterMetadataTopic, Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}}
		var asking sync.WaitGroup
		asking.Go(func() {
			if resp, err := req.RequestWith(t.Context(), client.SeedBrokers()[0]); err != nil || resp.Topics[0].Partitions[0].LeaderID != 1 {
				t.Errorf("%+v, %v", resp, err)
			}
		})
		time.Sleep(time.Second) // simulated time, in which the request arrives
		c.Start(1)
		asking.Wait()
	})
}
