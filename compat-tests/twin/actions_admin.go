package main

import (
	"bytes"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// effective are topic settings that change what Produce, Fetch and ListOffsets do.
var effective = strings.Fields(`cleanup.policy=compact cleanup.policy=compact,delete cleanup.policy=delete cleanup.policy= max.message.bytes=500
	message.timestamp.type=LogAppendTime message.timestamp.type=CreateTime message.timestamp.before.max.ms=7200000 min.insync.replicas=2
	message.timestamp.after.max.ms=9223372036854775807 index.interval.bytes=1 segment.bytes=1048576
	compression.type=uncompressed compression.type=gzip compression.type=zstd compression.type=lz4 compression.type=snappy`)

func (w *world) effectiveSetting() M {
	name, value, _ := strings.Cut(pick(w, effective...), "=")
	return M{"Name": name, "Value": value}
}

// The resource types of settings, and of ACLs.
const (
	topicConfig, brokerConfig, loggerConfig, metricsConfig, groupConfig = 2, 4, 8, 16, 32
	topicACL, groupACL, clusterACL, transactionACL                      = 2, 3, 4, 5
)

// words are valid and invalid values for the settings whose names have these endings.
var words = map[string][]string{
	"cleanup.policy":         {"compact", "delete", "compact,delete", "delete, compact", "[compact,delete]", "Compact", "compact,compact", "delete,"},
	"compression.type":       {"gzip", "none", "producer", "ZSTD", "uncompressed", " lz4"},
	"message.timestamp.type": {"CreateTime", "LogAppendTime", "logappendtime"},
	"throttled.replicas":     {"*", "0:1", "0:1,1:1", "0:1, 1:2", "0", "0:1,0:1"},
	"share.auto.offset.reset": {
		"earliest",
		"latest",
		"EARLIEST",
		"none",
		"by_duration:PT1H",
		"by_duration:P1D",
		"by_duration:1h",
		"by_duration:P1W",
		"by_duration:PT0.5S",
	},
	"share.isolation.level": {"read_committed", "read_uncommitted", "READ_COMMITTED"},
	"match":                 {"client_id=a.*", "client_software_name=x,client_id=y", "id=1", "client_id=("},
}

func (w *world) anySetting(resource int) M {
	c := pick(w, w.pair.settings[resource]...)
	values := []string{"a", "a,b", "dlq.x", "*"}
	switch c.ConfigType {
	case kmsg.ConfigTypeBoolean:
		values = []string{"true", "false", "true", "false", "True", "FALSE", "1"}
	case kmsg.ConfigTypeDouble:
		values = []string{"0", "0.01", ".5", "1", "1.0", "50", "1e-2", "0.50"}
	case kmsg.ConfigTypeInt, kmsg.ConfigTypeLong, kmsg.ConfigTypeShort:
		values = strings.Split("-2|-1|0|1|2|3|9|100|1000|5000|15000|45000|60000|60000 |1048576|86400000|2147483647|2592000000|9223372036854775807|6.048e+08", "|")
	}
	for suffix, v := range words {
		if strings.HasSuffix(c.Name, suffix) {
			values = v
		}
	}
	return M{"Name": w.mostly(c.Name, c.Name, c.Name, "no.such", "message.format.version"), "Value": w.mostly(pick(w, values...), values[0], "", nil)}
}

func (w *world) someSettings(resource int) (all []M) {
	for range pick(w, 1, 1, 1, 2) {
		all = append(all, w.anySetting(resource))
	}
	return all
}

func (w *world) resource() (int, string) {
	kind := pick(w, topicConfig, topicConfig, topicConfig, topicConfig, groupConfig, groupConfig, metricsConfig)
	return kind, map[int]string{topicConfig: w.topicName(w.anyTopic()), groupConfig: w.scope + "g", metricsConfig: w.scope + "metrics"}[kind]
}

func (w *world) create(t int, configs []M) {
	w.ask(kmsg.CreateTopics, M{"Topics": []M{{"Topic": w.topicName(t), "NumPartitions": pick(w, -1, 1, 2, 2, 3), "ReplicationFactor": 1, "Configs": configs}}})
	w.refresh()
}

func (w *world) acl() M {
	kind := pick(w, topicACL, topicACL, topicACL, topicACL, groupACL, groupACL, groupACL, clusterACL, transactionACL, transactionACL)
	name := map[int]string{
		topicACL: w.topicName(w.anyTopic()), groupACL: w.scope + pick(w, "g", "g", "s"), clusterACL: "kafka-cluster", transactionACL: w.scope + "x0",
	}[kind]
	pattern := kmsg.ACLResourcePatternTypeLiteral
	if how := w.IntN(5); how < 2 && kind != clusterACL {
		name, pattern = w.scope, kmsg.ACLResourcePatternTypePrefixed
	} else if how == 2 {
		name = "*"
	}
	return M{
		"ResourceType":        kind,
		"ResourceName":        name,
		"ResourcePatternType": pattern,
		"Principal":           "User:" + w.user.user,
		"Host": w.mostly(
			"*",
			"127.0.0.1",
			"127.0.0.2",
		),
		"Operation":      pick(w, 2, 2, 3, 3, 3, 4, 4, 4, 5, 6, 7, 8, 8, 10, 11, 12),
		"PermissionType": pick(w, 3, 3, 3, 3, 3, 2),
	}
}

func (w *world) aclFilter() M {
	m := w.acl()
	for _, f := range []string{"ResourceType", "Operation", "PermissionType"} {
		m[f] = pick(w, m[f], 1, 1)
	}
	m["ResourcePatternType"], m["ResourceName"], m["Host"] = pick(w, 1, 2, 2, 3, 4), pick(w, m["ResourceName"], nil), pick(w, m["Host"], nil)
	return m
}

func (w *world) grant(n int) {
	var all []M
	for range n {
		all = append(all, w.acl())
	}
	w.ask(kmsg.CreateACLs, M{"Creations": all})
	w.undo = append(
		w.undo,
		build(kmsg.DeleteACLs, 3, M{
			"Filters": []M{{"ResourceType": 1, "ResourcePatternType": 1, "Operation": 1, "PermissionType": 1, "Principal": "User:" + w.user.user}},
		}),
	)
	w.settle()
}

func (w *world) person() string { return w.scope + pick(w, "a", "a", "b", "CN=c d,O=e%2F*") }

func (w *world) remove(t int) {
	w.ask(kmsg.DeleteTopics, M{"TopicNames": []string{w.topicName(t)}, "Topics": []M{pick(w, M{"Topic": w.topicName(t)}, M{"TopicID": w.topicID(t)})}})
	w.refresh()
}

var adminActions = map[string]action{
	"topic0": writes(func(w *world) { w.create(0, nil) }),
	"topic1": writes(func(w *world) { w.create(1, nil) }),
	"create": writes(func(w *world) { w.create(w.anyTopic(), pick(w, nil, []M{w.effectiveSetting()})) }),
	"createOdd": writes(func(w *world) {
		var all []M
		for range pick(w, 1, 1, 2) {
			m := M{
				"Topic":             w.mostly(w.topicName(w.IntN(3)), w.scope+"a b", ""),
				"NumPartitions":     w.mostly(1, -1, 0),
				"ReplicationFactor": w.mostly(1, -1, 0, 3),
				"Configs":           pick(w, nil, w.someSettings(topicConfig)),
			}
			if w.odds(20) {
				m["NumPartitions"], m["ReplicationFactor"] = w.mostly(-1, 1), -1
				m["ReplicaAssignment"] = []M{{"Partition": w.mostly(0, 1), "Replicas": w.mostly([]int{1}, []int{2}, []int{1, 1}, []int{})}}
			}
			all = append(all, m)
		}
		w.ask(kmsg.CreateTopics, M{"Topics": all, "ValidateOnly": w.odds(40)})
		w.refresh()
	}),
	"delete":   writes(func(w *world) { w.remove(w.IntN(3)) }),
	"recreate": writes(func(w *world) { t := w.IntN(2); w.remove(t); w.create(t, nil) }),
	"grow": writes(func(w *world) {
		w.ask(kmsg.CreatePartitions, M{"ValidateOnly": w.odds(10), "Topics": []M{{
			"Topic": w.topicName(w.anyTopic()), "Count": 1 + w.IntN(4),
			"Assignment": w.mostly(nil, []M{{"Replicas": []int{1}}}, []M{{"Replicas": []int{2}}}),
		}}})
		w.refresh()
	}),
	"tune": writes(func(w *world) {
		w.ask(kmsg.IncrementalAlterConfigs, M{
			"Resources": []M{{"ResourceType": topicConfig, "ResourceName": w.topicName(w.anyTopic()), "Configs": []M{w.effectiveSetting()}}},
		})
		w.settle()
	}),
	"alter": writes(func(w *world) {
		kind, name := w.resource()
		key, configs := pick(w, kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs, kmsg.IncrementalAlterConfigs), w.someSettings(kind)
		for _, c := range configs {
			if n := c["Name"].(string); key == kmsg.IncrementalAlterConfigs {
				if c["Op"] = w.mostly(0, 1, 1, 2, 3); strings.HasSuffix(n, "policy") || strings.HasSuffix(n, "d.replicas") || kind == metricsConfig {
					c["Op"] = w.IntN(4)
				}
			}
		}
		w.ask(key, M{"ValidateOnly": w.odds(15), "Resources": []M{{"ResourceType": kind, "ResourceName": name, "Configs": configs}}})
		if w.settle(); kind != topicConfig {
			w.undo = append(w.undo, build(kmsg.AlterConfigs, 2, M{"Resources": []M{{"ResourceType": kind, "ResourceName": name}}}))
		}
	}),
	"validateBroker": reads(func(w *world) {
		w.ask(kmsg.IncrementalAlterConfigs, M{
			"ValidateOnly": true, "Resources": []M{{"ResourceType": brokerConfig, "ResourceName": pick(w, "", "1"), "Configs": []M{w.anySetting(brokerConfig)}}},
		})
	}),
	"configs": reads(func(w *world) {
		kind, name := w.resource()
		w.ask(kmsg.DescribeConfigs, M{
			"IncludeSynonyms": w.odds(50),
			"Resources":       []M{{"ResourceType": kind, "ResourceName": name, "ConfigNames": w.mostly(nil, []string{}, []string{"retention.ms", "no.such"})}},
		})
	}),
	"configResources": reads(func(w *world) {
		w.ask(kmsg.ListConfigResources, M{
			"ResourceTypes": pick(w, []int{}, []int{topicConfig}, []int{groupConfig, metricsConfig}, []int{brokerConfig, loggerConfig}),
		})
	}),
	"metadata": reads(func(w *world) {
		v, t := w.between(kmsg.Metadata, 4, latest), w.IntN(3)
		topics := []M{{"Topic": w.topicName(t)}, {"Topic": w.topicName(w.anyTopic())}}
		if w.odds(30) && v >= 12 {
			topics = []M{{"TopicID": w.topicID(t)}}
		}
		w.askAt(kmsg.Metadata, v, M{
			"Topics": w.mostly(topics, nil, []M{}), "IncludeTopicAuthorizedOperations": w.odds(50), "IncludeClusterAuthorizedOperations": w.odds(50),
		})
	}),
	"autoCreate": writes(func(w *world) {
		w.ask(kmsg.Metadata, M{"Topics": []M{{"Topic": w.topicName(w.IntN(3))}}, "AllowAutoTopicCreation": true})
		time.Sleep(100 * time.Millisecond) // the topic is created after the response, if at all
		w.refresh()
	}),
	"topicPartitions": reads(func(w *world) {
		w.ask(kmsg.DescribeTopicPartitions, M{
			"Topics":                 []M{{"Topic": w.topicName(1)}, {"Topic": w.topicName(0)}, {"Topic": w.topicName(2)}}[:2+w.IntN(2)],
			"ResponsePartitionLimit": pick(w, 1, 2, 3, 2000), "Cursor": pick[any](w, nil, M{"Topic": w.topicName(w.IntN(2)), "Partition": w.IntN(2)}),
		})
	}),
	"cluster": reads(func(w *world) { w.ask(kmsg.DescribeCluster, M{"IncludeClusterAuthorizedOperations": true}) }),
	"logDirs": reads(func(w *world) { w.ask(kmsg.DescribeLogDirs, M{"Topics": w.nest(w.somePartitions(), nil)}) }),
	"elect": reads(func(w *world) {
		w.ask(kmsg.ElectLeaders, M{"ElectionType": w.IntN(2), "Topics": w.nest(w.somePartitions(), nil)})
	}),
	"reassign": reads(func(w *world) {
		w.ask(kmsg.AlterPartitionAssignments, M{
			"Topics": w.nest(w.somePartitions(), func(tp) M { return M{"Replicas": pick(w, nil, []int{1}, []int{1, 2}, []int{})} }),
		})
		w.ask(kmsg.ListPartitionReassignments, M{"Topics": pick(w, nil, w.nest(w.somePartitions(), nil))})
	}),
	"coordinator": reads(func(w *world) {
		kind := w.IntN(2)
		key := w.scope + []string{"g", "x0"}[kind]
		w.ask(kmsg.FindCoordinator, M{"CoordinatorType": kind, "CoordinatorKey": key, "CoordinatorKeys": []string{key, w.scope + "h"}})
	}),
	"grant": writes(func(w *world) { w.grant(1 + w.IntN(3)) }),
	"revoke": writes(func(w *world) {
		w.ask(kmsg.DeleteACLs, M{"Filters": []M{w.aclFilter(), w.aclFilter()}[w.IntN(2):]})
		w.settle()
	}),
	"acls": reads(func(w *world) { w.ask(kmsg.DescribeACLs, w.aclFilter()) }),
	"quota": writes(func(w *world) {
		keys := []string{"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate"}
		var entries []M
		for range pick(w, 1, 1, 2) {
			user, client := M{"Type": "user", "Name": w.person()}, M{"Type": "client-id", "Name": w.person()}
			entity := pick(w, []M{user}, []M{client}, []M{user, client}, []M{user, {"Type": "client-id"}}, []M{{"Type": "user"}, client})
			var ops, undo []M
			for range pick(w, 1, 1, 2) {
				ops = append(ops, M{
					"Key":    w.mostly(pick(w, keys...), "connection_creation_rate", "no_such"),
					"Value":  w.mostly(pick(w, 1e6, 50, 1e10), 0, -1, 0.5, 1e19),
					"Remove": w.odds(25),
				})
			}
			for _, k := range keys {
				undo = append(undo, M{"Key": k, "Remove": true})
			}
			entries = append(entries, M{"Entity": entity, "Ops": ops})
			w.undo = append(w.undo, build(kmsg.AlterClientQuotas, 1, M{"Entries": []M{{"Entity": entity, "Ops": undo}}}))
		}
		w.ask(kmsg.AlterClientQuotas, M{"Entries": entries, "ValidateOnly": w.odds(10)})
		w.settle()
	}),
	"quotas": reads(func(w *world) {
		var all []M
		for _, kind := range []string{"user", "client-id"} {
			if m := pick(w, nil, M{"Match": w.person()}, M{"MatchType": 1}, M{"MatchType": 2}); m != nil {
				m["EntityType"] = kind
				all = append(all, m)
			}
		}
		w.ask(kmsg.DescribeClientQuotas, M{"Components": all, "Strict": w.odds(50)})
	}),
	"scram": writes(func(w *world) {
		var add, remove []M
		for range pick(w, 1, 1, 2) {
			name, mechanism := w.person(), 1+w.IntN(2)
			if m := (M{"Name": name, "Mechanism": mechanism}); w.odds(35) {
				remove = append(remove, m)
			} else {
				add = append(add, M{
					"Name":           name,
					"Mechanism":      mechanism,
					"Iterations":     w.mostly(4096, -1, 1000, 16384, 20000),
					"Salt":           fmt.Append(nil, "salt"),
					"SaltedPassword": bytes.Repeat([]byte{1}, 32*mechanism),
				})
				w.undo = append(w.undo, build(kmsg.AlterUserSCRAMCredentials, 0, M{"Deletions": []M{m}}))
			}
		}
		w.ask(kmsg.AlterUserSCRAMCredentials, M{"Upsertions": add, "Deletions": remove})
		w.settle()
	}),
	"scrams": reads(func(w *world) {
		w.ask(kmsg.DescribeUserSCRAMCredentials, M{"Users": pick(w, []M{}, []M{}, []M{{"Name": w.person()}}, []M{{"Name": w.person()}, {"Name": w.person()}})})
	}),
}
