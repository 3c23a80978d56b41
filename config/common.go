package config

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// coordinatorLimits are the numbers by which a coordinator deletes state, gives up records or rejects clients.
var coordinatorLimits = []string{
	"offsets.retention.minutes", "offset.metadata.max.bytes", "transaction.max.timeout.ms", "transactional.id.expiration.ms",
	"group.min.session.timeout.ms", "group.max.session.timeout.ms", "group.max.size", "group.consumer.max.size", "group.streams.max.size",
	"group.share.max.size", "group.share.delivery.count.limit", "group.share.record.lock.duration.ms",
}

// CommonSettings returns the settings, besides listeners and topic defaults, that decide who can read a partition that the broker leads,
// whether the broker reaches its tiered records, and what its coordinators keep and accept. None of them is dynamic.
// Equal values have the same text, however they were written.
// Names of users and of buckets appear only as digests, because the balancer's status shows the values.
func (v *Values) CommonSettings() map[string]string {
	common := map[string]string{"authorizer.class.name": "unset"}
	if v.String("authorizer.class.name") != "" {
		users := strings.Split(v.String("super.users"), ";")
		for i := range users {
			users[i] = strings.TrimSpace(users[i])
		}
		slices.Sort(users)
		common["authorizer.class.name"], common["super.users"] = "set", digest(strings.Trim(strings.Join(slices.Compact(users), ";"), ";"))
		common["allow.everyone.if.no.acl.found"] = strconv.FormatBool(v.Bool("allow.everyone.if.no.acl.found"))
	}
	// The parameters, such as the endpoint, may differ between zones. Each machine may mount a directory at another path, so only a
	// cloud's bucket has a name that all brokers share.
	bucket, _, _ := strings.Cut(v.String("remote.storage.url"), "?")
	if scheme, _, _ := strings.Cut(bucket, ":"); scheme != "s3" && scheme != "gs" && scheme != "azblob" {
		bucket = scheme
	}
	if common["remote.storage.url"] = digest(strings.TrimRight(bucket, "/")); v.HasBucket() {
		common["remote.log.storage.system.enable"] = strconv.FormatBool(v.AllowsTieredTopics())
	}
	v.addCoordinatorSettings(common)
	return common
}

func (v *Values) addCoordinatorSettings(common map[string]string) {
	for _, name := range coordinatorLimits {
		common[name] = strconv.FormatInt(v.number(name), 10)
	}
	// The setting changes the rule for expiry even if it has the default's value.
	const inFile = "offsets.retention.minutes in the file"
	if common[inFile] = "unset"; v.IsSet("offsets.retention.minutes") {
		common[inFile] = "set"
	}
	asSet := func(list []string) string { return strings.Join(slices.Sorted(slices.Values(list)), ",") }
	common["group.coordinator.rebalance.protocols"] = asSet(v.List("group.coordinator.rebalance.protocols"))
	common["group.consumer.assignors"] = asSet(v.ConsumerAssignors())
	common["group.consumer.migration.policy"] = strings.ToLower(v.String("group.consumer.migration.policy"))
}

func digest(value string) string {
	if value == "" {
		return "unset"
	}
	return fmt.Sprintf("set (digest %.4x)", sha256.Sum256([]byte(value)))
}
