package backup

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregor-broker/gregor/metadata/service"
)

// collector reports the restore points of a cluster with a bucket. All brokers report the same, except for the hold, the
// damaged partitions and the size of the bucket.
type collector struct {
	*Service
	// started stands in for the newest restore point until there is one, so that a backup that has never worked grows old too.
	started time.Time
}

var (
	backupAge      = service.Desc("backup_age_seconds", "Age of the newest restore point, or the time since this broker started if there is none.")
	backupInterval = service.Desc("backup_interval_seconds", "The time between two restore points that remote.backup.interval.ms asks for.")
	backupBehind   = service.Desc("backup_partitions_behind", "Partitions that the newest restore point has in an older state than the others.")
	backupDamaged  = service.Desc("backup_partitions_damaged",
		"Partitions of which the last verification of the bucket found an object missing or damaged. Brokers other than the backup coordinator report 0.")
	backupHold  = service.Desc("backup_hold_seconds", "How long the last attempt to write a restore point delayed commits on this broker.")
	backupOther = service.Desc("backup_other_cluster", "1 if another cluster writes to the bucket, so that this cluster has stopped writing there.")

	backupRecords = service.Desc("backup_records", "1 if the newest restore point has the records of all topics, and 0 if it has only the metadata and tiered records.")
	bucketBytes   = service.Desc("backup_bucket_bytes",
		"Bytes of all objects that the cluster has in the bucket, including restore points. Brokers other than the backup coordinator report 0.")
	bucketExpiring = service.Desc("backup_bucket_expiring_bytes",
		"Bytes in the bucket that only older restore points needed at the last cleanup. Brokers other than the backup coordinator report 0.")
	bucketUnknown = service.Desc("backup_bucket_unknown_bytes",
		"Bytes in the cluster's folder of the bucket that the cleanup does not recognize and never deletes. Brokers other than the backup coordinator report 0.")
	bucketFree  = service.Desc("backup_bucket_free_bytes", "Free space in the file system of a file:// bucket. Only the backup coordinator reports it.")
	bucketTotal = service.Desc("backup_bucket_capacity_bytes", "Size of the file system of a file:// bucket. Only the backup coordinator reports it.")
)

// Describe implements prometheus.Collector.
func (collector) Describe(ch chan<- *prometheus.Desc) {
	for _, desc := range []*prometheus.Desc{
		backupAge, backupInterval, backupBehind, backupDamaged, backupHold, backupOther, backupRecords,
		bucketBytes, bucketExpiring, bucketUnknown, bucketFree, bucketTotal,
	} {
		ch <- desc
	}
}

// Collect implements prometheus.Collector. A drill writes no restore points, and must not raise alerts.
func (c collector) Collect(ch chan<- prometheus.Metric) {
	s, taken := c.o.Cluster.Image().Backup(), c.started
	if s.Drill {
		return
	}
	if s.Newest != "" {
		taken = time.UnixMilli(s.TakenMs)
	}
	ch <- prometheus.MustNewConstMetric(backupAge, prometheus.GaugeValue, max(c.o.Now().Sub(taken).Seconds(), 0))
	ch <- prometheus.MustNewConstMetric(backupInterval, prometheus.GaugeValue, c.o.Config.Duration("remote.backup.interval.ms").Seconds())
	ch <- prometheus.MustNewConstMetric(backupBehind, prometheus.GaugeValue, float64(s.Behind))
	ch <- prometheus.MustNewConstMetric(backupDamaged, prometheus.GaugeValue, float64(c.DamagedPartitions()))
	ch <- prometheus.MustNewConstMetric(backupHold, prometheus.GaugeValue, c.o.Partitions.LastHold().Seconds())
	ch <- prometheus.MustNewConstMetric(backupOther, prometheus.GaugeValue, service.OneIf(s.Other != ""))
	ch <- prometheus.MustNewConstMetric(backupRecords, prometheus.GaugeValue, service.OneIf(s.Records))
	size := c.size.load()
	ch <- prometheus.MustNewConstMetric(bucketBytes, prometheus.GaugeValue, float64(size.Needed+size.Expiring+size.Unknown))
	ch <- prometheus.MustNewConstMetric(bucketExpiring, prometheus.GaugeValue, float64(size.Expiring))
	ch <- prometheus.MustNewConstMetric(bucketUnknown, prometheus.GaugeValue, float64(size.Unknown))
	if space := c.size.space.Load(); space != nil {
		ch <- prometheus.MustNewConstMetric(bucketFree, prometheus.GaugeValue, float64(space.Free))
		ch <- prometheus.MustNewConstMetric(bucketTotal, prometheus.GaugeValue, float64(space.Total))
	}
}
