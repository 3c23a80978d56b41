package kafkanames

import (
	"strings"

	"github.com/gregor-broker/gregor/coordinator/group"
)

// confluentNames are what Confluent's rules for the JMX exporter call a metric that Strimzi's rules
// call otherwise. Such a metric is served under both names.
var confluentNames = func() map[string]string {
	names := map[string]string{
		"kafka_server_socket_server_metrics_connection_count":                "kafka_server_socketservermetrics_connection_count",
		"kafka_network_socketserver_networkprocessoravgidle_percent":         "kafka_network_socketserver_networkprocessoravgidlepercent",
		"kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent": "kafka_server_kafkarequesthandlerpool_requesthandleravgidlepercent_oneminuterate",
	}
	for bean, meters := range map[string]string{
		"kafka_controller_controllerstats_": "uncleanleaderelections",
		"kafka_network_requestmetrics_":     "requests",
		"kafka_server_replicamanager_":      "isrshrinks isrexpands",
		"kafka_server_brokertopicmetrics_": "messagesin bytesin bytesout totalproducerequests totalfetchrequests replicationbytesin replicationbytesout " +
			"remotecopybytes remotecopyrequests remotecopyerrors remotefetchbytes remotefetchrequests remotefetcherrors " +
			"remotedeleterequests remotedeleteerrors buildremotelogauxstaterequests buildremotelogauxstateerrors",
	} {
		for meter := range strings.FieldsSeq(meters) {
			names[bean+meter+"_total"] = bean + meter + "persec" // a total, in spite of its name
		}
	}
	return names
}()

// classicGroups counts as Kafka's GroupMetadataManager does, which knows only the classic protocol.
func classicGroups(out *series, groups map[group.Kind]int) {
	const name = "kafka_coordinator_group_groupmetadatamanager_numgroups"
	byState, all := map[string]int{}, 0
	for kind, n := range groups {
		if kind.Protocol == "classic" {
			byState[kind.State], all = n, all+n
		}
	}
	out.gauge(name, "Classic groups that this broker coordinates.", float64(all), nil)
	for _, state := range []string{"Empty", "PreparingRebalance", "CompletingRebalance", "Stable", "Dead"} {
		out.gauge(name+strings.ToLower(state), "Classic groups that this broker coordinates, in the state "+state+".", float64(byState[state]), nil)
	}
}
