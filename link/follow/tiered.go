package follow

import (
	"maps"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
)

// Each cluster has its own bucket and its own local log starts. So a mirror topic can lose tiered records that its source still has.

const (
	deleteOnDisableKey = "remote.log.delete.on.disable"
	localMsKey         = "local.retention.ms"
	localBytesKey      = "local.retention.bytes"
	// sameAsTotal is the local retention that equals the total retention.
	sameAsTotal = "-2"
)

// fitLocalRetention keeps this cluster's default local retention from exceeding the source's total retention, which would be invalid.
func fitLocalRetention(ours *config.Values, settings map[string]string) {
	c := ours.Topic(settings)
	fit := func(key string, local, total int64) {
		if c.RemoteStorage && settings[key] == "" && (total >= 0 && (local == -1 || local > total) || c.RemoteCopyDisable && local != -2) {
			settings[key] = sameAsTotal
		}
	}
	fit(localMsKey, c.LocalRetentionMs, c.RetentionMs)
	fit(localBytesKey, c.LocalRetentionBytes, c.RetentionBytes)
}

// endTiering returns the settings of a tiered mirror topic whose source is no longer tiered. Switching tiering off deletes the records that
// are only in the bucket. So local retention stops first, and the topic stays tiered until the source has deleted these records too.
func (d *linkCoordinator) endTiering(img *metadata.Image, t *metadata.Topic, ofSource map[string]string, r *reports, f *Findings) map[string]string {
	stays := t.Configs[localMsKey] != sameAsTotal || t.Configs[localBytesKey] != sameAsTotal
	for n := range t.Followed() {
		s, told := r.mirrors[metadata.PartitionID{Topic: t.ID, Partition: n}]
		if key := img.Tier(t.ID, n); key.IsTiered() && (!told || s.Start > key.Start) {
			f.addProblem(t.Name, "The source has switched tiered storage off. The topic stays tiered here while the source has records that are only in "+
				"this cluster's bucket. To copy them to the disks, as compaction requires, remove the link and add it again.")
			stays = true
			break
		}
	}
	settings := maps.Clone(ofSource)
	if stays {
		settings[tieredKey], settings[localMsKey], settings[localBytesKey] = "true", sameAsTotal, sameAsTotal
	} else {
		settings[deleteOnDisableKey] = "true" // the source may have removed this key again
	}
	if stays && d.o.Config.Topic(ofSource).Compact { // a tiered topic cannot be compacted, and its retention would delete keys
		maps.Copy(settings, d.cautiousSettings(t.Name))
		f.obstacle(t.Name, "It is not compacted here while it stays tiered, and keeps all records. If this error stays, remove the link and add it again.")
	}
	return settings
}

// findLostObjects keeps a cutover from giving up the source while it may have the only copy of some records.
func findLostObjects(img *metadata.Image, f *Findings) {
	for t, id := range eachMirror(img) {
		if key := img.Tier(id.Topic, id.Partition); key.IsTiered() && key.HasLoss() && !t.Gone && len(f.Obstacles) < maxProblems {
			f.Obstacles = append(f.Obstacles, Trouble{Topic: t.Name, Partition: id.Partition, What: "This cluster's bucket may have lost some of its records. " +
				"If `gregor tier check` confirms that, put the objects back, or remove the link and add it again."})
		}
	}
}

// logStart is the log start that consumers see. The shadow reports that of its disk.
func logStart(img *metadata.Image, s replication.Shadow) int64 {
	if key := img.Tier(s.Topic, s.Partition); key.IsTiered() {
		return key.Start
	}
	return s.Start
}
