package cluster

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/transcript"
)

// guarded is a broker with an authorizer, asked by somebody who is no super user.
type guarded struct {
	*transcript.Client
	node *clustertest.Node
}

func startGuarded(t *testing.T, c *clustertest.Cluster, lines ...string) *guarded {
	t.Helper()
	n := c.Standalone(append([]string{
		"super.users=User:admin", "offsets.topic.num.partitions=1",
		"transaction.state.log.num.partitions=1", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
	}, lines...)...)
	g := &guarded{Client: clustertest.NewTranscript(t, n), node: n}
	n.CreateTopic("t", 1, 1)
	n.CreateTopic("hidden", 1, 1)
	return g
}

// right is what an entry is about: an operation, a type of resource and a name.
type right struct {
	operation metadata.ACLOperation
	on        metadata.ACLResourceType
	name      string
}

func (r right) String() string { return fmt.Sprintf("%s %s:%s", r.operation, r.on, r.name) }

func (r right) entry(permission metadata.ACLPermission) metadata.ACL {
	return metadata.ACL{
		ACLResource: metadata.ACLResource{Type: r.on, Pattern: metadata.ACLPatternLiteral, Name: r.name},
		ACLEntry:    metadata.ACLEntry{Principal: "User:ANONYMOUS", Host: "*", Operation: r.operation, Permission: permission},
	}
}

func (g *guarded) store(acls ...metadata.ACL) {
	g.T.Helper()
	outcomes, err := g.node.Controller.CreateACLs(g.T.Context(), acls)
	if err != nil {
		g.T.Fatal(err)
	}
	for _, o := range outcomes {
		if o.Err != nil {
			g.T.Fatal(o.Err, o.Message)
		}
	}
}

func (g *guarded) grant(rights ...right) {
	g.T.Helper()
	var acls []metadata.ACL
	for _, r := range rights {
		acls = append(acls, r.entry(metadata.ACLAllow))
	}
	g.store(acls...)
}

func (g *guarded) clear() {
	g.T.Helper()
	all := metadata.ACLFilter{
		Type: metadata.ACLResourceAny, Pattern: metadata.ACLPatternAny,
		Operation: metadata.ACLOperationAny, Permission: metadata.ACLPermissionAny,
	}
	if _, err := g.node.Controller.DeleteACLs(g.T.Context(), []metadata.ACLFilter{all}); err != nil {
		g.T.Fatal(err)
	}
	if left := g.node.Image().ACLs().Len(); left > 0 {
		g.T.Fatalf("%d entries are left", left)
	}
}

// codesIn collects the error codes of a response, wherever they stand.
func codesIn(v reflect.Value) (codes []int16) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			return codesIn(v.Elem())
		}
	case reflect.Slice:
		for i := range v.Len() {
			codes = append(codes, codesIn(v.Index(i))...)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).Name == "ErrorCode" {
				codes = append(codes, int16(v.Field(i).Int()))
				continue
			}
			codes = append(codes, codesIn(v.Field(i))...)
		}
	}
	return codes
}

// denials are the codes that say that a right is missing.
var denials = []int16{
	kerr.TopicAuthorizationFailed.Code, kerr.GroupAuthorizationFailed.Code, kerr.ClusterAuthorizationFailed.Code,
	kerr.TransactionalIDAuthorizationFailed.Code, kerr.DelegationTokenAuthorizationFailed.Code,
}

// denied asks, once the coordinators have loaded, and returns what was denied.
func (g *guarded) denied(row accessRow, version int16) []int16 {
	g.T.Helper()
	return transcript.Settled(g.Client, func() (denied []int16, unsettled int16) {
		for _, code := range codesIn(reflect.ValueOf(g.Ask(row.request(version), version))) {
			switch {
			case slices.Contains(denials, code) && !slices.Contains(denied, code):
				denied = append(denied, code)
			case code == kerr.CoordinatorNotAvailable.Code || code == kerr.CoordinatorLoadInProgress.Code || code == kerr.NotCoordinator.Code:
				unsettled = kerr.CoordinatorLoadInProgress.Code
			}
		}
		return denied, unsettled
	})
}

// step is one right of those that a request needs, and what is answered without it.
type step struct {
	right
	code int16
}

var (
	anyCluster = func(o metadata.ACLOperation) step {
		return step{right{o, metadata.ACLCluster, metadata.ACLClusterName}, kerr.ClusterAuthorizationFailed.Code}
	}
	onTopic = func(o metadata.ACLOperation) step {
		return step{right{o, metadata.ACLTopic, "t"}, kerr.TopicAuthorizationFailed.Code}
	}
	onGroup = func(o metadata.ACLOperation) step {
		return step{right{o, metadata.ACLGroup, "g"}, kerr.GroupAuthorizationFailed.Code}
	}
	onTxn = func(o metadata.ACLOperation) step {
		return step{right{o, metadata.ACLTransactionalID, "x"}, kerr.TransactionalIDAuthorizationFailed.Code}
	}
	// topicSays is a step whose lack is answered for the topic.
	topicSays = func(s step) step { s.code = kerr.TopicAuthorizationFailed.Code; return s }
)

// accessRow is one way to use an API, with the rights that it takes in the order in which
// they are missed.
type accessRow struct {
	what     string
	versions []int16
	request  func(version int16) kmsg.Request
	steps    []step
}

// TestEveryAPIAsksForRights plays each API without any right, then with one more of those
// that it needs at a time.
func TestEveryAPIAsksForRights(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		g := startGuarded(t, c)
		for _, row := range slices.Concat(accessRows(g), shareAccessRows(g), streamsAccessRows()) {
			for _, version := range row.versions {
				g.clear()
				name := fmt.Sprintf("%s v%d, %s", kmsg.NameForKey(row.request(version).Key()), version, row.what)
				for _, s := range row.steps {
					if got := g.denied(row, version); !slices.Equal(got, []int16{s.code}) {
						t.Errorf("%s, without %s: denied with %v, want %d", name, s, got, s.code)
					}
					g.grant(s.right)
				}
				if got := g.denied(row, version); len(got) > 0 {
					t.Errorf("%s: denied with %v although all rights are there", name, got)
				}
			}
		}
	})
}

// TestAccessRowsCoverTheTable finds an API that is served and was not tried.
func TestAccessRowsCoverTheTable(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		g := startGuarded(t, c)
		tried := map[int16]bool{
			int16(kmsg.ApiVersions): true, int16(kmsg.DescribeCluster): true, // for everybody
			int16(kmsg.ListGroups): true, int16(kmsg.ListTransactions): true, // leave out what is hidden: TestHiddenIsLeftOut
			int16(kmsg.SASLHandshake): true, int16(kmsg.SASLAuthenticate): true,
			// Not for who is anonymous, as here: TestDelegationTokens and TestTokensForOthers.
			int16(kmsg.CreateDelegationToken): true, int16(kmsg.RenewDelegationToken): true,
			int16(kmsg.ExpireDelegationToken): true, int16(kmsg.DescribeDelegationToken): true,
		}
		for _, row := range slices.Concat(accessRows(g), shareAccessRows(g), streamsAccessRows()) {
			tried[row.request(row.versions[0]).Key()] = true
		}
		for _, k := range g.Ask(kmsg.NewPtrApiVersionsRequest(), 2).(*kmsg.ApiVersionsResponse).ApiKeys {
			if !tried[k.ApiKey] {
				t.Errorf("%s is served, and no row says what it needs", kmsg.NameForKey(k.ApiKey))
			}
		}
	})
}

func records(transactional bool) []byte {
	p := protocol.BatchParams{LeaderEpoch: -1, BaseTimestamp: time.Now().UnixMilli(), Transactional: transactional}
	if transactional {
		p.Producer = &protocol.Producer{ID: 1}
	}
	return protocol.AppendBatch(nil, p, []protocol.Record{{Value: []byte("v")}})
}

// fill makes a request from JSON-like literals: less to read than kmsg's constructors.
func fill[T any](v T, set func(*T)) T { set(&v); return v }

func accessRows(g *guarded) []accessRow {
	text := func(s string) *string { return &s }
	// The consumer group has a name of its own. Otherwise its type would depend on whether the classic member has expired.
	onConsumerGroup := func(o metadata.ACLOperation) step {
		s := onGroup(o)
		s.name = "c"
		return s
	}
	id := func() [16]byte { return g.node.Image().Topic("t").ID }
	produceOf := func(topicID bool, transaction *string, transactional bool) func(int16) kmsg.Request {
		return func(int16) kmsg.Request {
			req := kmsg.NewPtrProduceRequest()
			req.TransactionID, req.Acks, req.TimeoutMillis = transaction, 1, 5000
			rt := kmsg.NewProduceRequestTopic()
			if rt.Topic = "t"; topicID {
				rt.Topic, rt.TopicID = "", id()
			}
			rt.Partitions = []kmsg.ProduceRequestTopicPartition{{Records: records(transactional)}}
			req.Topics = append(req.Topics, rt)
			return req
		}
	}
	fetchBy := func(replica int32) func(int16) kmsg.Request {
		return func(version int16) kmsg.Request {
			req := kmsg.NewPtrFetchRequest()
			req.ReplicaID, req.MaxBytes, req.SessionEpoch = -1, 1<<20, -1
			if version < 15 {
				req.ReplicaID = replica
			} else {
				req.ReplicaState.ID, req.ReplicaState.Epoch = replica, -1
			}
			rt := kmsg.NewFetchRequestTopic()
			if rt.Topic = "t"; version >= 13 {
				rt.Topic, rt.TopicID = "", id()
			}
			p := kmsg.NewFetchRequestTopicPartition()
			p.PartitionMaxBytes, p.CurrentLeaderEpoch = 1<<20, -1
			rt.Partitions = append(rt.Partitions, p)
			req.Topics = append(req.Topics, rt)
			return req
		}
	}
	return []accessRow{
		// Asking for the coordinators makes their topics, which the others need.
		{"of a group", []int16{0, 6}, findCoordinator(0, "g"), []step{onGroup(metadata.ACLDescribe)}},
		{"of a transaction", []int16{1, 6}, findCoordinator(1, "x"), []step{onTxn(metadata.ACLDescribe)}},
		{"", []int16{3, 12}, produceOf(false, nil, false), []step{onTopic(metadata.ACLWrite)}},
		{"by id", []int16{13}, produceOf(true, nil, false), []step{onTopic(metadata.ACLWrite)}},
		{"in a transaction", []int16{12}, produceOf(false, text("x"), true), []step{onTxn(metadata.ACLWrite), onTopic(metadata.ACLWrite)}},
		{"as a consumer", []int16{4, 12, 13, 18}, fetchBy(-1), []step{onTopic(metadata.ACLRead)}},
		{"as a follower", []int16{12, 18}, fetchBy(2), []step{topicSays(anyCluster(metadata.ACLClusterAction))}},
		{"", []int16{1, 11}, func(int16) kmsg.Request {
			req := kmsg.NewPtrListOffsetsRequest()
			req.ReplicaID = -1
			p := kmsg.NewListOffsetsRequestTopicPartition()
			p.Timestamp = -1
			req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
			return req
		}, []step{onTopic(metadata.ACLDescribe)}},
		{"of a topic", []int16{0, 4, 13}, func(int16) kmsg.Request {
			req := kmsg.NewPtrMetadataRequest()
			req.Topics = []kmsg.MetadataRequestTopic{{Topic: text("t")}}
			return req
		}, []step{onTopic(metadata.ACLDescribe)}},
		{"of a topic by id", []int16{12}, func(int16) kmsg.Request {
			req := kmsg.NewPtrMetadataRequest()
			req.Topics = []kmsg.MetadataRequestTopic{{TopicID: id()}}
			return req
		}, []step{onTopic(metadata.ACLDescribe)}},
		{"", []int16{2, 9}, func(int16) kmsg.Request {
			req := kmsg.NewPtrOffsetCommitRequest()
			req.Group, req.Generation = "g", -1
			req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 1}}}}
			return req
		}, []step{onGroup(metadata.ACLRead), onTopic(metadata.ACLRead)}},
		{"by id", []int16{10}, func(int16) kmsg.Request {
			req := kmsg.NewPtrOffsetCommitRequest()
			req.Group, req.Generation = "g", -1
			req.Topics = []kmsg.OffsetCommitRequestTopic{{TopicID: id(), Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 1}}}}
			return req
		}, []step{onGroup(metadata.ACLRead), onTopic(metadata.ACLRead)}},
		{"", []int16{1, 7}, func(int16) kmsg.Request {
			req := kmsg.NewPtrOffsetFetchRequest()
			req.Group, req.Topics = "g", []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}}
			return req
		}, []step{onGroup(metadata.ACLDescribe), onTopic(metadata.ACLDescribe)}},
		{"of groups", []int16{8, 10}, func(int16) kmsg.Request {
			req := kmsg.NewPtrOffsetFetchRequest()
			group := kmsg.NewOffsetFetchRequestGroup()
			group.Group, group.Topics = "g", []kmsg.OffsetFetchRequestGroupTopic{{Topic: "t", TopicID: id(), Partitions: []int32{0}}}
			req.Groups = append(req.Groups, group)
			return req
		}, []step{onGroup(metadata.ACLDescribe), onTopic(metadata.ACLDescribe)}},
		{"", []int16{0, 9}, func(int16) kmsg.Request {
			req := kmsg.NewPtrJoinGroupRequest()
			req.Group, req.SessionTimeoutMillis, req.RebalanceTimeoutMillis, req.ProtocolType = "g", 10_000, 100, "consumer"
			req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
			return req
		}, []step{onGroup(metadata.ACLRead)}},
		{"", []int16{0, 4}, func(int16) kmsg.Request {
			return fill(kmsg.NewPtrHeartbeatRequest(), func(r **kmsg.HeartbeatRequest) { (*r).Group = "g" })
		}, []step{onGroup(metadata.ACLRead)}},
		{"", []int16{0, 5}, func(int16) kmsg.Request {
			return fill(kmsg.NewPtrLeaveGroupRequest(), func(r **kmsg.LeaveGroupRequest) { (*r).Group = "g" })
		}, []step{onGroup(metadata.ACLRead)}},
		{"", []int16{0, 5}, func(int16) kmsg.Request {
			return fill(kmsg.NewPtrSyncGroupRequest(), func(r **kmsg.SyncGroupRequest) {
				(*r).Group, (*r).ProtocolType, (*r).Protocol = "g", text("consumer"), text("range")
			})
		}, []step{onGroup(metadata.ACLRead)}},
		{"", []int16{0, 6}, func(int16) kmsg.Request {
			return fill(kmsg.NewPtrDescribeGroupsRequest(), func(r **kmsg.DescribeGroupsRequest) { (*r).Groups = []string{"g"} })
		}, []step{onGroup(metadata.ACLDescribe)}},
		{"a new topic", []int16{2, 7}, func(int16) kmsg.Request {
			req := kmsg.NewPtrCreateTopicsRequest()
			req.ValidateOnly = true
			req.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "new", NumPartitions: 1, ReplicationFactor: 1}}
			return req
		}, []step{{right{metadata.ACLCreate, metadata.ACLTopic, "new"}, kerr.TopicAuthorizationFailed.Code}}},
		{"with the permission on the cluster", []int16{7}, func(int16) kmsg.Request {
			req := kmsg.NewPtrCreateTopicsRequest()
			req.ValidateOnly = true
			req.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "new", NumPartitions: 1, ReplicationFactor: 1}}
			return req
		}, []step{topicSays(anyCluster(metadata.ACLCreate))}},
		{"", []int16{6}, func(int16) kmsg.Request {
			g.node.Controller.CreateTopics(g.T.Context(), []metadata.NewTopic{{Name: "old", Partitions: 1, ReplicationFactor: 1}}, false)
			return &kmsg.DeleteTopicsRequest{TimeoutMillis: 30_000, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: text("old")}}}
		}, []step{
			topicSays(step{right: right{metadata.ACLDescribe, metadata.ACLTopic, "old"}}),
			topicSays(step{right: right{metadata.ACLDelete, metadata.ACLTopic, "old"}}),
		}},
		{"that does not exist", []int16{1, 5}, func(int16) kmsg.Request {
			return fill(kmsg.NewPtrDeleteTopicsRequest(), func(r **kmsg.DeleteTopicsRequest) { (*r).TopicNames = []string{"gone"} })
		}, []step{{right{metadata.ACLDescribe, metadata.ACLTopic, "gone"}, kerr.TopicAuthorizationFailed.Code}}},
		{"", []int16{0, 2}, func(int16) kmsg.Request {
			req := kmsg.NewPtrDeleteRecordsRequest()
			req.TimeoutMillis = 1000
			req.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 0}}}}
			return req
		}, []step{onTopic(metadata.ACLDelete)}},
		{"of a transaction", []int16{0, 5}, func(int16) kmsg.Request {
			return fill(kmsg.NewPtrInitProducerIDRequest(), func(r **kmsg.InitProducerIDRequest) {
				(*r).TransactionalID, (*r).TransactionTimeoutMillis, (*r).ProducerID, (*r).ProducerEpoch = text("x"), 1000, -1, -1
			})
		}, []step{onTxn(metadata.ACLWrite)}},
		{"without a transaction", []int16{0, 5}, initIdempotentProducer, []step{anyCluster(metadata.ACLIdempotentWrite)}},
		{"without a transaction, with the permission on any topic", []int16{5}, initIdempotentProducer, []step{{onTopic(metadata.ACLWrite).right, kerr.ClusterAuthorizationFailed.Code}}},
		{"", []int16{2, 4}, leaderEpoch, []step{onTopic(metadata.ACLDescribe)}},
		{"as a follower", []int16{4}, leaderEpoch, []step{topicSays(anyCluster(metadata.ACLClusterAction))}},
		{"", []int16{0, 3}, func(int16) kmsg.Request {
			req := kmsg.NewPtrAddPartitionsToTxnRequest()
			req.TransactionalID, req.Topics = "x", []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "t", Partitions: []int32{0}}}
			return req
		}, []step{onTxn(metadata.ACLWrite), onTopic(metadata.ACLWrite)}},
		{"between brokers", []int16{5}, func(int16) kmsg.Request {
			req := kmsg.NewPtrAddPartitionsToTxnRequest()
			req.Transactions = []kmsg.AddPartitionsToTxnRequestTransaction{{TransactionalID: "x"}}
			return req
		}, []step{anyCluster(metadata.ACLClusterAction)}},
		{"", []int16{0, 4}, func(int16) kmsg.Request {
			return fill(kmsg.NewPtrAddOffsetsToTxnRequest(), func(r **kmsg.AddOffsetsToTxnRequest) { (*r).TransactionalID, (*r).Group = "x", "g" })
		}, []step{onTxn(metadata.ACLWrite), onGroup(metadata.ACLRead)}},
		{"", []int16{0, 5}, func(int16) kmsg.Request {
			return fill(kmsg.NewPtrEndTxnRequest(), func(r **kmsg.EndTxnRequest) { (*r).TransactionalID = "x" })
		}, []step{onTxn(metadata.ACLWrite)}},
		{"by an operator", []int16{1}, writeMarkers, []step{anyCluster(metadata.ACLAlter)}},
		{"by a broker", []int16{1}, writeMarkers, []step{anyCluster(metadata.ACLClusterAction)}},
		{"", []int16{0, 5}, func(int16) kmsg.Request {
			req := kmsg.NewPtrTxnOffsetCommitRequest()
			req.TransactionalID, req.Group, req.Generation = "x", "g", -1
			req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{}}}}
			return req
		}, []step{onTxn(metadata.ACLWrite), onGroup(metadata.ACLRead), onTopic(metadata.ACLRead)}},
		{"", []int16{1, 3}, func(int16) kmsg.Request {
			req := kmsg.NewPtrDescribeACLsRequest()
			req.ResourceType, req.ResourcePatternType, req.Operation, req.PermissionType = 1, 1, 1, 1
			return req
		}, []step{anyCluster(metadata.ACLDescribe)}},
		{"", []int16{1, 3}, func(int16) kmsg.Request {
			req := kmsg.NewPtrCreateACLsRequest()
			req.Creations = []kmsg.CreateACLsRequestCreation{{ResourceType: 2, ResourceName: "other", ResourcePatternType: 3, Principal: "User:bob", Host: "*", Operation: 3, PermissionType: 3}}
			return req
		}, []step{anyCluster(metadata.ACLAlter)}},
		{"", []int16{1, 3}, func(int16) kmsg.Request {
			req := kmsg.NewPtrDeleteACLsRequest()
			req.Filters = []kmsg.DeleteACLsRequestFilter{{ResourceType: 2, ResourceName: text("other"), ResourcePatternType: 3, Operation: 1, PermissionType: 1}}
			return req
		}, []step{anyCluster(metadata.ACLAlter)}},
		{"of a topic", []int16{0, 4}, describeConfigs(kmsg.ConfigResourceTypeTopic, "t"), []step{onTopic(metadata.ACLDescribeConfigs)}},
		{"of a group", []int16{4}, describeConfigs(kmsg.ConfigResourceTypeGroupConfig, "g"), []step{onGroup(metadata.ACLDescribeConfigs)}},
		{"of a broker", []int16{4}, describeConfigs(kmsg.ConfigResourceTypeBroker, "1"), []step{anyCluster(metadata.ACLDescribeConfigs)}},
		{"of a topic", []int16{0, 2}, alterConfigs(kmsg.ConfigResourceTypeTopic, "t"), []step{onTopic(metadata.ACLAlterConfigs)}},
		{"of a broker", []int16{2}, alterConfigs(kmsg.ConfigResourceTypeBroker, "1"), []step{anyCluster(metadata.ACLAlterConfigs)}},
		{"of a topic", []int16{0, 1}, incrementalAlterConfigs(kmsg.ConfigResourceTypeTopic, "t"), []step{onTopic(metadata.ACLAlterConfigs)}},
		{"of a group", []int16{1}, incrementalAlterConfigs(kmsg.ConfigResourceTypeGroupConfig, "g"), []step{onGroup(metadata.ACLAlterConfigs)}},
		{"of a broker", []int16{1}, incrementalAlterConfigs(kmsg.ConfigResourceTypeBroker, "1"), []step{anyCluster(metadata.ACLAlterConfigs)}},
		{"", []int16{1, 2}, func(int16) kmsg.Request {
			req := kmsg.NewPtrAlterReplicaLogDirsRequest()
			req.Dirs = []kmsg.AlterReplicaLogDirsRequestDir{{Dir: "/nowhere", Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: "t", Partitions: []int32{0}}}}}
			return req
		}, []step{anyCluster(metadata.ACLAlter)}},
		{"", []int16{3, 4}, emptyRequest(kmsg.DescribeLogDirs), []step{anyCluster(metadata.ACLDescribe)}},
		{"", []int16{0, 3}, func(int16) kmsg.Request {
			req := kmsg.NewPtrCreatePartitionsRequest()
			req.ValidateOnly, req.Topics = true, []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: 2}}
			return req
		}, []step{onTopic(metadata.ACLAlter)}},
		{"", []int16{0, 2}, func(int16) kmsg.Request {
			return fill(kmsg.NewPtrDeleteGroupsRequest(), func(r **kmsg.DeleteGroupsRequest) { (*r).Groups = []string{"g"} })
		}, []step{onGroup(metadata.ACLDelete)}},
		{"", []int16{0, 2}, func(int16) kmsg.Request {
			req := kmsg.NewPtrElectLeadersRequest()
			req.TimeoutMillis, req.Topics = 1000, []kmsg.ElectLeadersRequestTopic{{Topic: "t", Partitions: []int32{0}}}
			return req
		}, []step{anyCluster(metadata.ACLAlter)}},
		{"", []int16{0, 1}, emptyRequest(kmsg.AlterPartitionAssignments), []step{anyCluster(metadata.ACLAlter)}},
		{"", []int16{0}, emptyRequest(kmsg.ListPartitionReassignments), []step{anyCluster(metadata.ACLDescribe)}},
		{"", []int16{0}, func(int16) kmsg.Request {
			req := kmsg.NewPtrOffsetDeleteRequest()
			req.Group = "g"
			req.Topics = []kmsg.OffsetDeleteRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{}}}}
			return req
		}, []step{onGroup(metadata.ACLDelete), onTopic(metadata.ACLRead)}},
		{"", []int16{0, 1}, emptyRequest(kmsg.DescribeClientQuotas), []step{anyCluster(metadata.ACLDescribeConfigs)}},
		{"", []int16{0, 1}, func(int16) kmsg.Request {
			req := kmsg.NewPtrAlterClientQuotasRequest()
			req.ValidateOnly = true
			req.Entries = []kmsg.AlterClientQuotasRequestEntry{{Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user", Name: text("u")}}}}
			return req
		}, []step{anyCluster(metadata.ACLAlterConfigs)}},
		{"", []int16{0}, emptyRequest(kmsg.DescribeUserSCRAMCredentials), []step{anyCluster(metadata.ACLDescribe)}},
		{"", []int16{0}, func(int16) kmsg.Request {
			req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
			req.Deletions = []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: "u", Mechanism: 1}}
			return req
		}, []step{anyCluster(metadata.ACLAlter)}},
		{"", []int16{0, 2}, emptyRequest(kmsg.DescribeQuorum), []step{anyCluster(metadata.ACLDescribe)}},
		{"", []int16{0, 2}, emptyRequest(kmsg.UpdateFeatures), []step{anyCluster(metadata.ACLAlter)}},
		{"", []int16{0}, func(int16) kmsg.Request {
			req := kmsg.NewPtrDescribeProducersRequest()
			req.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: "t", Partitions: []int32{0}}}
			return req
		}, []step{onTopic(metadata.ACLRead)}},
		{"", []int16{0}, func(int16) kmsg.Request {
			return fill(kmsg.NewPtrUnregisterBrokerRequest(), func(r **kmsg.UnregisterBrokerRequest) { (*r).BrokerID = 99 })
		}, []step{anyCluster(metadata.ACLAlter)}},
		{"", []int16{0}, func(int16) kmsg.Request {
			return fill(kmsg.NewPtrUnregisterControllerRequest(), func(r **kmsg.UnregisterControllerRequest) { (*r).ControllerID = 99 })
		}, []step{anyCluster(metadata.ACLAlter)}},
		{"", []int16{0}, func(int16) kmsg.Request {
			return fill(kmsg.NewPtrDescribeTransactionsRequest(), func(r **kmsg.DescribeTransactionsRequest) { (*r).TransactionalIDs = []string{"x"} })
		}, []step{onTxn(metadata.ACLDescribe)}},
		{"", []int16{0, 1}, func(int16) kmsg.Request {
			req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
			req.Group, req.MemberID, req.RebalanceTimeoutMillis = "c", "m", 1000
			req.SubscribedTopicNames, req.Topics = []string{"t"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
			return req
		}, []step{onConsumerGroup(metadata.ACLRead), onTopic(metadata.ACLDescribe)}},
		{"", []int16{0, 1}, func(int16) kmsg.Request {
			return fill(kmsg.NewPtrConsumerGroupDescribeRequest(), func(r **kmsg.ConsumerGroupDescribeRequest) { (*r).Groups = []string{"c"} })
		}, []step{onConsumerGroup(metadata.ACLDescribe), onTopic(metadata.ACLDescribe)}},
		{"", []int16{0, 1}, emptyRequest(kmsg.ListConfigResources), []step{anyCluster(metadata.ACLDescribeConfigs)}},
		{"", []int16{0}, func(int16) kmsg.Request {
			req := kmsg.NewPtrDescribeTopicPartitionsRequest()
			req.ResponsePartitionLimit, req.Topics = 10, []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: "t"}}
			return req
		}, []step{onTopic(metadata.ACLDescribe)}},
		{"", []int16{0, 1}, func(int16) kmsg.Request { return kmsg.NewPtrAddRaftVoterRequest() }, []step{anyCluster(metadata.ACLAlter)}},
		{"", []int16{0}, func(int16) kmsg.Request {
			return fill(kmsg.NewPtrRemoveRaftVoterRequest(), func(r **kmsg.RemoveRaftVoterRequest) { (*r).VoterID = 99 })
		}, []step{anyCluster(metadata.ACLAlter)}},
	}
}

func emptyRequest(key kmsg.Key) func(int16) kmsg.Request {
	return func(int16) kmsg.Request { return key.Request() }
}

func findCoordinator(kind int8, key string) func(int16) kmsg.Request {
	return func(version int16) kmsg.Request {
		req := kmsg.NewPtrFindCoordinatorRequest()
		if req.CoordinatorType = kind; version >= 4 {
			req.CoordinatorKeys = []string{key}
		} else {
			req.CoordinatorKey = key
		}
		return req
	}
}

func initIdempotentProducer(int16) kmsg.Request {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.ProducerID, req.ProducerEpoch = -1, -1
	return req
}

func leaderEpoch(int16) kmsg.Request {
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.ReplicaID = -1
	p := kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
	p.CurrentLeaderEpoch = -1
	req.Topics = []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{p}}}
	return req
}

func writeMarkers(int16) kmsg.Request {
	req := kmsg.NewPtrWriteTxnMarkersRequest()
	req.Markers = []kmsg.WriteTxnMarkersRequestMarker{{ProducerID: 1, Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "t", Partitions: []int32{0}}}}}
	return req
}

func describeConfigs(kind kmsg.ConfigResourceType, name string) func(int16) kmsg.Request {
	return func(int16) kmsg.Request {
		req := kmsg.NewPtrDescribeConfigsRequest()
		req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name}}
		return req
	}
}

// alterConfigs sets a value that no key takes: who lacks the right must not hear of it.
func alterConfigs(kind kmsg.ConfigResourceType, name string) func(int16) kmsg.Request {
	return func(int16) kmsg.Request {
		value := "not a number"
		req := kmsg.NewPtrAlterConfigsRequest()
		req.ValidateOnly = true
		req.Resources = []kmsg.AlterConfigsRequestResource{{ResourceType: kind, ResourceName: name, Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: &value}}}}
		return req
	}
}

func incrementalAlterConfigs(kind kmsg.ConfigResourceType, name string) func(int16) kmsg.Request {
	return func(int16) kmsg.Request {
		value := "not a number"
		req := kmsg.NewPtrIncrementalAlterConfigsRequest()
		req.ValidateOnly = true
		req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kind, ResourceName: name, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: &value}}}}
		return req
	}
}

// TestHiddenIsLeftOut looks at what lists: what the client may not see is not there.
func TestHiddenIsLeftOut(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		g := startGuarded(t, c)
		topics := func(version int16) string {
			req := kmsg.NewPtrMetadataRequest()
			var names []string
			for _, topic := range g.Ask(req, version).(*kmsg.MetadataResponse).Topics {
				names = append(names, *topic.Topic)
			}
			slices.Sort(names)
			return strings.Join(names, " ")
		}
		pages := func() string {
			req := kmsg.NewPtrDescribeTopicPartitionsRequest()
			req.ResponsePartitionLimit = 10
			var names []string
			for _, topic := range g.Ask(req, 0).(*kmsg.DescribeTopicPartitionsResponse).Topics {
				names = append(names, *topic.Topic)
			}
			return strings.Join(names, " ")
		}
		for _, version := range []int16{0, 13} {
			if got := topics(version); got != "" {
				t.Errorf("Metadata v%d shows %q to who may see nothing", version, got)
			}
		}
		if got := pages(); got != "" {
			t.Errorf("DescribeTopicPartitions shows %q to who may see nothing", got)
		}
		g.grant(right{metadata.ACLRead, metadata.ACLTopic, "t"})
		for _, version := range []int16{0, 13} {
			if got := topics(version); got != "t" {
				t.Errorf("Metadata v%d shows %q to who may read t", version, got)
			}
		}
		if got := pages(); got != "t" {
			t.Errorf("DescribeTopicPartitions shows %q to who may read t", got)
		}
	})
}

// TestPatternMatchesWhatIsSeen subscribes to all topics: only those are assigned that the
// member may see, and another one as soon as it may see that.
func TestPatternMatchesWhatIsSeen(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		g := startGuarded(t, c, "group.consumer.assignment.interval.ms=0")
		g.grant(right{metadata.ACLRead, metadata.ACLGroup, "g"}, right{metadata.ACLDescribe, metadata.ACLTopic, "t"})
		g.Ask(findCoordinator(0, "g")(6), 6) // makes the topic of groups
		topics := func(req *kmsg.ConsumerGroupHeartbeatRequest) (names []string, epoch int32) {
			resp := transcript.Settled(g.Client, func() (*kmsg.ConsumerGroupHeartbeatResponse, int16) {
				resp := g.Ask(req, 1).(*kmsg.ConsumerGroupHeartbeatResponse)
				return resp, resp.ErrorCode
			})
			if resp.ErrorCode != 0 {
				t.Fatal(kerr.ErrorForCode(resp.ErrorCode))
			}
			if resp.Assignment != nil {
				for _, of := range resp.Assignment.Topics {
					names = append(names, g.node.Image().TopicByID(of.TopicID).Name)
				}
			}
			slices.Sort(names)
			return names, resp.MemberEpoch
		}
		pattern := "t|hidden"
		join := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		join.Group, join.MemberID, join.RebalanceTimeoutMillis = "g", "m", 10_000
		join.SubscribedTopicRegex, join.Topics = &pattern, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		got, epoch := topics(join)
		if !slices.Equal(got, []string{"t"}) {
			t.Fatalf("got %v, may see t only", got)
		}
		g.grant(right{metadata.ACLRead, metadata.ACLTopic, "hidden"})
		beat := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		beat.Group, beat.MemberID, beat.MemberEpoch, beat.RebalanceTimeoutMillis = "g", "m", epoch, -1
		if got, _ := topics(beat); !slices.Equal(got, []string{"hidden", "t"}) {
			t.Fatalf("got %v after the other topic was shown", got)
		}
	})
}

func TestAccessMetrics(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		g := startGuarded(t, c, "http.address=127.0.0.1:0")
		g.grant(right{metadata.ACLRead, metadata.ACLTopic, "t"})
		g.Ask(leaderEpoch(4), 4)
		wantMetrics(t, g.node, map[string]string{
			"acls": "1", `authorizations_total{answer="allowed"}`: "1", `authorizations_total{answer="denied"}`: "1",
		})
	})
}

// TestGuardedCluster replicates and fails over with an authorizer, where the nodes are
// super users as in Kafka.
func TestGuardedCluster(t *testing.T) {
	options := clustertest.Options{Nodes: 2, Voters: 3, Settings: append([]string{"authorizer.class.name=" + access.StandardAuthorizer, "super.users=User:ANONYMOUS"}, clustertest.SlowDetection...)}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		c.Start(3)
		clustertest.FailOver(t, c, func() { c.Kill(3) }, func() { c.Start(3) })
	})
}
