package config

import (
	"maps"
	"strconv"
	"strings"
)

// RetentionKey and CleanupPolicyKey are the defaults that follow from the files of all brokers together, unless they are set dynamically.
const (
	RetentionKey     = "log.retention.ms"
	CleanupPolicyKey = "log.cleanup.policy"
)

// Retention is the default of retention.ms and of cleanup.policy.
type Retention struct {
	// Ms is -1 for no limit.
	Ms              int64
	Delete, Compact bool
}

// Policy returns the value of cleanup.policy.
func (r Retention) Policy() string {
	var policies []string
	if r.Compact {
		policies = append(policies, "compact")
	}
	if r.Delete {
		policies = append(policies, "delete")
	}
	return strings.Join(policies, ",")
}

// FileRetention returns what the node's own configuration says, without dynamic settings and without the other brokers' files.
func (v *Values) FileRetention() Retention {
	topic := newValues(v.file).Topic(nil)
	return Retention{Ms: topic.RetentionMs, Delete: topic.Delete, Compact: topic.Compact}
}

// SetClusterRetention puts the cluster's retention in the place of the file's. So everything that reads or describes a default
// gets the value that applies, and dynamic settings override it as they override the file.
func (v *Values) SetClusterRetention(r Retention) {
	v.mu.Lock()
	defer v.mu.Unlock()
	now, own := v.cur.Load(), v.FileRetention()
	static := map[string]setting{}
	maps.Copy(static, now.static)
	replace := func(key, raw string, differs bool) {
		delete(static, key)
		if differs {
			value, _ := ParseBroker(key, raw) // each Retention is valid
			static[key] = setting{value: value, origin: Origin{Level: StaticBroker, Source: "the files of all brokers"}}
		} else if s, set := v.file[key]; set {
			static[key] = s
		}
	}
	replace(RetentionKey, strconv.FormatInt(r.Ms, 10), r.Ms != own.Ms)
	replace(CleanupPolicyKey, r.Policy(), r.Policy() != own.Policy())
	v.cur.Store(resolve(static, now.cluster, now.broker))
}
