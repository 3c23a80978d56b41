// Package apiname has Apache Kafka's names of the protocol's APIs. franz-go spells some of them in
// Go's way, such as CreateACLs for CreateAcls.
package apiname

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// kafkaSpelling has the names that differ from franz-go's.
var kafkaSpelling = [...]string{
	kmsg.LeaderAndISR:                 "LeaderAndIsr",
	kmsg.SASLHandshake:                "SaslHandshake",
	kmsg.InitProducerID:               "InitProducerId",
	kmsg.DescribeACLs:                 "DescribeAcls",
	kmsg.CreateACLs:                   "CreateAcls",
	kmsg.DeleteACLs:                   "DeleteAcls",
	kmsg.SASLAuthenticate:             "SaslAuthenticate",
	kmsg.AlterPartitionAssignments:    "AlterPartitionReassignments",
	kmsg.DescribeUserSCRAMCredentials: "DescribeUserScramCredentials",
	kmsg.AlterUserSCRAMCredentials:    "AlterUserScramCredentials",
	kmsg.AllocateProducerIDs:          "AllocateProducerIds",
}

// Of returns Kafka's name of an API, or "Unknown". It does not allocate.
func Of(key int16) string {
	if key >= 0 && int(key) < len(kafkaSpelling) && kafkaSpelling[key] != "" {
		return kafkaSpelling[key]
	}
	return kmsg.NameForKey(key)
}

// Key finds an API by Kafka's or franz-go's name, in upper or lower case.
func Key(name string) (key int16, ok bool) {
	for key := range int16(kmsg.MaxKey + 1) {
		if kmsg.RequestForKey(key) != nil && (strings.EqualFold(name, Of(key)) || strings.EqualFold(name, kmsg.NameForKey(key))) {
			return key, true
		}
	}
	return -1, false
}

// InMetrics returns the spelling that metric labels have for Kafka's name of an API, or "" if the two are the same.
func InMetrics(name string) string {
	if key := slices.Index(kafkaSpelling[:], name); key >= 0 && name != "" {
		return kmsg.NameForKey(int16(key))
	}
	return ""
}
