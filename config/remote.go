package config

import (
	"errors"
	"fmt"
	"slices"
)

// HasBucket says whether remote.storage.url is set.
func (v *Values) HasBucket() bool { return v.String("remote.storage.url") != "" }

// AllowsTieredTopics says whether a topic may have remote.storage.enable=true. The bucket switches tiered storage on, unless
// remote.log.storage.system.enable is set to false.
func (v *Values) AllowsTieredTopics() bool {
	const key = "remote.log.storage.system.enable"
	return v.HasBucket() && (v.Bool(key) || !v.IsSet(key))
}

// sameAsTotal is the value of a local retention limit that stands for the total limit.
const sameAsTotal = -2

// EffectiveLocalRetention returns local.retention.ms and local.retention.bytes, with the total limits in place of -2.
func (c TopicConfig) EffectiveLocalRetention() (ms, bytes int64) {
	return effectiveLocal(c.LocalRetentionMs, c.RetentionMs), effectiveLocal(c.LocalRetentionBytes, c.RetentionBytes)
}

func effectiveLocal(local, total int64) int64 {
	if local == sameAsTotal {
		return total
	}
	return local
}

// remoteLimit has the three keys of a tiered topic that are in one unit.
type remoteLimit struct {
	unit                  string
	total, local, copyLag int64
}

func (c TopicConfig) remoteLimits() []remoteLimit {
	return []remoteLimit{
		{"bytes", c.RetentionBytes, c.LocalRetentionBytes, c.RemoteCopyLagBytes},
		{"ms", c.RetentionMs, c.LocalRetentionMs, c.RemoteCopyLagMs},
	}
}

// checkLocalRetention rejects a local limit above the total limit, and returns the unit of that limit.
func (c TopicConfig) checkLocalRetention() (unit string, err error) {
	for _, l := range c.remoteLimits() {
		invalid := fmt.Sprintf("Invalid value %d for configuration local.retention.%s", l.local, l.unit)
		switch {
		case l.total < 0:
		case l.local == -1:
			return l.unit, fmt.Errorf("%s: Value must not be -1 as retention.%s value is set as %d.", invalid, l.unit, l.total)
		case l.local > l.total:
			return l.unit, fmt.Errorf("%s: Value must not be more than retention.%s property value: %d", invalid, l.unit, l.total)
		}
	}
	return "", nil
}

// CheckTiered validates the settings of a topic with remote.storage.enable=true. The order and the wording are Kafka's.
func (v *Values) CheckTiered(c TopicConfig) error {
	if !v.AllowsTieredTopics() {
		hint := ""
		if !v.HasBucket() && slices.Equal(v.List("process.roles"), []string{"controller"}) {
			hint = fmt.Sprintf(" Set remote.storage.url on all nodes: controller %d lacks it.", v.NodeID())
		} else if v.Bool("remote.log.storage.system.enable") {
			hint = " Set remote.storage.url on all nodes."
		}
		return errors.New("Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage." + hint)
	}
	if c.Compact {
		return errors.New("Remote log storage only supports topics with cleanup.policy=delete or cleanup.policy being an empty list.")
	}
	if _, err := c.checkLocalRetention(); err != nil {
		return err
	}
	for _, l := range c.remoteLimits() {
		if local := effectiveLocal(l.local, l.total); local >= 0 && l.copyLag > local {
			return fmt.Errorf("Invalid value %d for configuration remote.copy.lag.%s: Value must not exceed local.retention.%s (effective value: %d)",
				l.copyLag, l.unit, l.unit, local)
		}
	}
	for _, l := range c.remoteLimits() {
		if c.RemoteCopyDisable && effectiveLocal(l.local, l.total) != l.total {
			return fmt.Errorf("When `remote.log.copy.disable` is set to true, the `local.retention.%s` and `retention.%s` must be set to the "+
				"identical value because there will be no more logs copied to the remote storage.", l.unit, l.unit)
		}
	}
	return nil
}

// CheckTieredChange rejects switching a tiered topic off without remote.log.delete.on.disable, in Kafka's words.
func CheckTieredChange(old, next TopicConfig) error {
	if old.RemoteStorage && !next.RemoteStorage && !next.RemoteDeleteOnDisable {
		return errors.New("It is invalid to disable remote storage without deleting remote data. If you want to keep the remote data and turn " +
			"to read only, please set `remote.storage.enable=true,remote.log.copy.disable=true`. If you want to disable remote storage and " +
			"delete all remote data, please set `remote.storage.enable=false,remote.log.delete.on.disable=true`.")
	}
	return nil
}

// LacksBucketFor reports that a topic setting is bucket.replication.enable, and that this node has no such bucket. A copy of a topic
// from another cluster or from a backup leaves the setting out then.
func (v *Values) LacksBucketFor(topicKey string) bool {
	return topicKey == "bucket.replication.enable" && v.String("bucket.replication.url") == ""
}

// SetClusterBacksUp says whether the cluster backs up records. While it does, this broker copies its partitions whatever its own
// remote.backup.enable is, because a broker that stopped would give up their copies.
func (v *Values) SetClusterBacksUp(records bool) { v.clusterBacksUp.Store(records) }

// EndsBackup says that remote.backup.enable is explicitly false. A missing line ends no backup.
func (v *Values) EndsBackup() bool {
	return v.IsSet("remote.backup.enable") && !v.Bool("remote.backup.enable")
}

// checkRemoteDefaults rejects bucket settings that would have no effect, and is checkLocalRetention for the broker's defaults.
func (v *Values) checkRemoteDefaults(at report) {
	if v.Bool("remote.backup.enable") && !v.HasBucket() {
		at("remote.backup.enable", "remote.backup.enable=true needs a bucket in remote.storage.url: nothing would be backed up")
	}
	if v.String("bucket.replication.url") != "" && v.String("broker.rack") == "" && v.HasRole("broker") {
		at("bucket.replication.url", "bucket.replication.url needs broker.rack, because only followers in another rack use the bucket: set it to the availability zone")
	}
	if !v.AllowsTieredTopics() {
		return
	}
	if unit, err := v.Topic(nil).checkLocalRetention(); err != nil {
		at("log.local.retention."+unit, "%s", err)
	}
}
