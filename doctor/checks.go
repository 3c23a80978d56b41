package doctor

import (
	"cmp"
	"context"
	"slices"
)

// check is a step that runs beside the others. subject names it if it does not finish.
type check struct {
	subject string
	run     func(*exam, context.Context)
}

// clusterChecks run on the broker that is asked.
var clusterChecks = []check{
	{"The quorum", (*exam).checkQuorum},
	{"The brokers' registrations", (*exam).checkBrokers},
	{"The nodes", (*exam).askNodes},
	{"The controllers' versions", (*exam).checkOlderControllers},
	{"The brokers' settings", (*exam).checkBalancer},
	{"The partitions", (*exam).checkPartitions},
	{"The topic rules", (*exam).checkTopicRules},
	{"The bucket", (*exam).checkBucket},
	{"Compaction", (*exam).checkHolds},
	{"The load", (*exam).checkLoad},
}

// nodeChecks run on each node, and brokerChecks on each broker.
var (
	nodeChecks = []check{
		{"The disks", (*exam).checkDisks},
		{"The file descriptors", (*exam).checkDescriptors},
		{"The certificates", (*exam).checkCertificates},
		{"The identity provider", (*exam).checkTokens},
		{"The readiness", (*exam).checkReadiness},
	}
	brokerChecks = []check{
		{"The speed of the disks", (*exam).checkSlowDisks},
		{"The metrics", (*exam).checkMetrics},
		{"The memory", (*exam).checkMemory},
		{"The groups", (*exam).checkGroups},
		{"The timestamps", (*exam).checkTimestamps},
		{"The transactions", (*exam).checkTransactions},
	}
)

// causesFirst orders the checks in a report, the likelier cause first. docs/doctor.md explains each check.
var causesFirst = []string{
	"certificate", "quorum", "broker-down", "voter-down", "descriptors", "advertised-address", "disk", "node-unreachable", "node-warning", "clock",
	"settings-differ", "upgrade", "maintenance", "memory", "token-keys", "acl-groups",
	"no-leader", "min-isr", "under-replicated", "one-replica", "balancer", "bucket", "backup", "tier", "link", "compaction", "topic-rule",
	"client-login", "client-denied", "client-throttled", "unknown-topic", "similar-topic", "recreated-topic",
	"schema-error", "schema-validation", "client-error", "open-transaction", "client-connections", "client-load",
	"group-poison-record", "group-crashing", "group-rebalancing", "group-subscriptions", "group-unassigned", "group-no-members", "group-stuck", "group-behind",
	"group-retention", "group-offsets", "group-idle-members",
}

// compareFindings puts the worst finding of each check first.
func compareFindings(a, b *finding) int {
	if a.Check != b.Check {
		return cmp.Or(slices.Index(causesFirst, a.Check)-slices.Index(causesFirst, b.Check), cmp.Compare(a.Check, b.Check))
	}
	return cmp.Or(a.Severity.Compare(b.Severity), cmp.Compare(b.Lag, a.Lag), cmp.Compare(a.Summary, b.Summary), cmp.Compare(a.Detail, b.Detail))
}
