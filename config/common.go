package config

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// CommonSettings returns the settings, besides listeners and topic defaults, that decide who can read a partition that the broker leads,
// and whether the broker reaches its tiered records. None of them is dynamic. Equal values have the same text, however they were written.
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
	if scheme, _, _ := strings.Cut(bucket, ":"); scheme != "s3" && scheme != "gs" {
		bucket = scheme
	}
	if common["remote.storage.url"] = digest(strings.TrimRight(bucket, "/")); v.HasBucket() {
		common["remote.log.storage.system.enable"] = strconv.FormatBool(v.AllowsTieredTopics())
	}
	return common
}

func digest(value string) string {
	if value == "" {
		return "unset"
	}
	return fmt.Sprintf("set (digest %.4x)", sha256.Sum256([]byte(value)))
}
