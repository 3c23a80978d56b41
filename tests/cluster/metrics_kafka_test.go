package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// series are the samples of a page in Prometheus' form, by name and labels.
type series map[string]float64

func scrapePage(t *testing.T, n *clustertest.Node, path string) series {
	t.Helper()
	return clustertest.Samples(t, n, path)
}

// names are the metrics that have a sample.
func (s series) names() map[string]bool {
	out := map[string]bool{}
	for name := range s {
		name, _, _ = strings.Cut(name, "{")
		out[name] = true
	}
	return out
}

// askedByDashboards are names in the queries of the dashboards that most people import: those
// of Strimzi for brokers and for the exporter, and number 7589 of Grafana's collection.
var askedByDashboards = strings.Fields(`
	kafka_cluster_partition_atminisr kafka_cluster_partition_underminisr
	kafka_controller_controllerstats_uncleanleaderelections_total
	kafka_controller_kafkacontroller_activecontrollercount kafka_controller_kafkacontroller_offlinepartitionscount
	kafka_log_log_size
	kafka_network_socketserver_networkprocessoravgidle_percent
	kafka_server_brokertopicmetrics_bytesin_total kafka_server_brokertopicmetrics_bytesout_total
	kafka_server_brokertopicmetrics_failedfetchrequests_total kafka_server_brokertopicmetrics_failedproducerequests_total
	kafka_server_brokertopicmetrics_messagesin_total
	kafka_server_brokertopicmetrics_totalfetchrequests_total kafka_server_brokertopicmetrics_totalproducerequests_total
	kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent
	kafka_server_replicamanager_leadercount kafka_server_replicamanager_partitioncount
	kafka_server_replicamanager_underreplicatedpartitions
	kafka_server_socket_server_metrics_connection_count

	kafka_brokers kafka_topic_partitions
	kafka_topic_partition_current_offset kafka_topic_partition_oldest_offset kafka_topic_partition_replicas
	kafka_topic_partition_in_sync_replica kafka_topic_partition_leader_is_preferred kafka_topic_partition_under_replicated_partition
	kafka_consumergroup_current_offset kafka_consumergroup_lag kafka_consumergroup_members
`)

func TestKafkaMetrics(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Standalone("http.address=127.0.0.1:0", "offsets.topic.num.partitions=1")
		o := newOperator(t, n, kgo.MaxVersions(kversion.V3_9_0()))
		o.n.CreateTopic("t", 1, 1)
		for i := range 3 {
			n.Produce("t", fmt.Sprint(i))
		}
		n.Read("t", 3)
		o.commitOffset("g", "t", 1)

		got := scrapePage(t, n, "/metrics/kafka")
		for name, want := range map[string]float64{
			`kafka_server_brokertopicmetrics_messagesin_total{topic="t"}`:                   3,
			`kafka_server_brokertopicmetrics_messagesin_total`:                              3,
			`kafka_server_brokertopicmetrics_totalproducerequests_total{topic="t"}`:         3,
			`kafka_server_brokertopicmetrics_failedproducerequests_total`:                   0,
			`kafka_topic_partitions{topic="t"}`:                                             1,
			`kafka_topic_partition_current_offset{partition="0",topic="t"}`:                 3,
			`kafka_consumergroup_current_offset{consumergroup="g",partition="0",topic="t"}`: 1,
			`kafka_consumergroup_lag{consumergroup="g",partition="0",topic="t"}`:            2,
			`kafka_consumergroup_lag_sum{consumergroup="g",topic="t"}`:                      2,
			`kafka_brokers`: 1,

			// Confluent's names
			`kafka_server_brokertopicmetrics_messagesinpersec{topic="t"}`: 3,
			`kafka_log_log_logendoffset{partition="0",topic="t"}`:         3,
			`kafka_coordinator_group_groupmetadatamanager_numgroups`:      1,
			`kafka_coordinator_group_groupmetadatamanager_numgroupsempty`: 1,
		} {
			if value, ok := got[name]; !ok || value != want {
				t.Errorf("%s is %v (there: %t), want %v", name, value, ok, want)
			}
		}
		in, out := got[`kafka_server_brokertopicmetrics_bytesin_total{topic="t"}`], got[`kafka_server_brokertopicmetrics_bytesout_total{topic="t"}`]
		if in < 3*60 || out != in {
			t.Errorf("%v bytes were written and %v read, which is not the same", in, out)
		}
		if got[`kafka_network_requestmetrics_totaltimems{quantile="0.99",request="Produce"}`] <= 0 {
			t.Error("writes have no percentile")
		}
		names := got.names()
		for _, name := range askedByDashboards {
			if !names[name] {
				t.Errorf("no series of %s", name)
			}
		}

		// What is gone still counts in the sum, or a rate would see a restart.
		o.remove("t")
		clustertest.Soon(t, "the topic's series to go", func() bool {
			got = scrapePage(t, n, "/metrics/kafka")
			_, there := got[`kafka_server_brokertopicmetrics_messagesin_total{topic="t"}`]
			return !there
		})
		if got["kafka_server_brokertopicmetrics_messagesin_total"] != 3 {
			t.Errorf("%v records in all after the topic was deleted, want 3", got["kafka_server_brokertopicmetrics_messagesin_total"])
		}
	})
}

// TestKafkaMetricsAddUp: whatever broker leads a partition or coordinates a group, the sum over
// the brokers has everything once.
func TestKafkaMetricsAddUp(t *testing.T) {
	options := clustertest.Options{Nodes: 3, Voters: 3, Settings: []string{"http.address=127.0.0.1:0", "offsets.topic.num.partitions=3", "offsets.topic.replication.factor=1"}}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		o := newOperator(t, c.Node(1), kgo.MaxVersions(kversion.V3_9_0()))
		o.n.CreateTopic("t", 6, 1)
		for p := range int32(6) {
			r := &kgo.Record{Topic: "t", Partition: p, Value: []byte("v")}
			if err := o.cl.ProduceSync(t.Context(), r, &kgo.Record{Topic: "t", Partition: p, Value: []byte("w")}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		const groups = 5
		for g := range groups {
			for p := range int32(6) {
				o.commitAt(fmt.Sprint("g", g), "t", p, 1)
			}
		}
		sum := func(name string) (n int, total float64) {
			for _, node := range c.Nodes() {
				for key, value := range scrapePage(t, node, "/metrics/kafka") {
					if base, _, _ := strings.Cut(key, "{"); base == name && (!strings.Contains(key, "topic=") || strings.Contains(key, `topic="t"`)) {
						n, total = n+1, total+value
					}
				}
			}
			return n, total
		}
		for name, want := range map[string][2]float64{
			"kafka_consumergroup_lag":                      {groups * 6, groups * 6},
			"kafka_consumergroup_lag_sum":                  {groups, groups * 6},
			"kafka_topic_partitions":                       {1, 6},
			"kafka_topic_partition_current_offset":         {6, 12},
			"kafka_brokers":                                {1, 3},
			"kafka_server_replicamanager_leadercount":      {3, 9},
			"kafka_server_replicamanager_isrshrinks_total": {3, 0},
		} {
			// A broker hears of new leaders a moment later than the client.
			clustertest.Within(t, 30*time.Second, name, func() error {
				if n, total := sum(name); float64(n) != want[0] || total != want[1] {
					return fmt.Errorf("%d series with a sum of %v, want %v with %v", n, total, want[0], want[1])
				}
				return nil
			})
		}
	})
}
