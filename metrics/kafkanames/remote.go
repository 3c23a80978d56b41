package kafkanames

import (
	"github.com/gregor-broker/gregor/backup"
	"github.com/gregor-broker/gregor/replication/tier"
)

// remoteCopies reports what this broker copies to the bucket, in all and by topic.
func (c *Collector) remoteCopies(out *series) {
	if c.s.Copier == nil {
		return
	}
	const bean = "kafka_server_brokertopicmetrics_"
	send := func(t tier.TopicCopies, labels []string, values ...string) {
		out.counter(bean+"remotecopybytes_total", "Bytes of records stored in the bucket.", t.CopiedBytes, labels, values...)
		out.counter(bean+"remotecopyrequests_total", "Attempts to store an object in the bucket.", t.Objects+t.Errors, labels, values...)
		out.counter(bean+"remotecopyerrors_total", "Failed attempts to copy records to the bucket, or to expire them there.", t.Errors, labels, values...)
		out.gauge(bean+"remotecopylagbytes", "Bytes of closed segments that the bucket lacks.", float64(t.LagBytes), labels, values...)
		out.gauge(bean+"remotecopylagsegments", "Closed segments that the bucket lacks.", float64(t.LagSegments), labels, values...)
		out.gauge(bean+"remotelogsizebytes", "Bytes of records in the bucket.", float64(t.BucketBytes), labels, values...)
		out.counter(bean+"buildremotelogauxstaterequests_total", "Followers' requests for the producers of tiered records.", t.ProducerRequests, labels, values...)
		out.counter(bean+"buildremotelogauxstateerrors_total", "Followers' failed requests for the producers of tiered records.", t.ProducerErrors, labels, values...)
	}
	stats := c.s.Copier.Stats()
	send(stats.All, nil)
	for topic, t := range stats.Topics {
		send(t, []string{"topic"}, topic)
	}
	const manager = "kafka_log_remote_remotelogmanager_"
	labels := []string{"topic", "partition"}
	for _, use := range stats.Retention {
		values := []string{use.Topic, itoa(use.Partition)}
		out.gauge(manager+"retentionsizeinpercent", "Size of a tiered partition in percent of retention.bytes.", float64(use.Total), labels, values...)
		out.gauge(manager+"localretentionsizeinpercent", "Size on disk in percent of local.retention.bytes.", float64(use.Local), labels, values...)
	}
}

// remoteDeletes reports what this broker's cleanups delete from the bucket, in all and by topic.
func (c *Collector) remoteDeletes(out *series) {
	if c.s.Backup == nil {
		return
	}
	const bean = "kafka_server_brokertopicmetrics_"
	send := func(d backup.Deletes, labels []string, values ...string) {
		out.counter(bean+"remotedeleterequests_total", "Attempts to delete an object from the bucket.", d.Requests, labels, values...)
		out.counter(bean+"remotedeleteerrors_total", "Failed attempts to clean the bucket up.", d.Errors, labels, values...)
	}
	stats := c.s.Backup.Deletes()
	send(stats.All, nil)
	for topic, d := range stats.Topics {
		send(d, []string{"topic"}, topic)
	}
}

// remoteReads reports what this broker reads from the bucket, in all and by topic.
func (c *Collector) remoteReads(out *series) {
	if c.s.Reader == nil {
		return
	}
	const bean = "kafka_server_brokertopicmetrics_"
	send := func(t tier.TopicReads, labels []string, values ...string) {
		out.counter(bean+"remotefetchbytes_total", "Bytes read from the bucket for clients.", t.Bytes, labels, values...)
		out.counter(bean+"remotefetchrequests_total", "Requests to the bucket for clients' reads.", t.Requests, labels, values...)
		out.counter(bean+"remotefetcherrors_total", "Failed reads from the bucket.", t.Errors, labels, values...)
	}
	stats := c.s.Reader.Stats(c.s.Image())
	send(stats.All, nil)
	for topic, t := range stats.Topics {
		send(t, []string{"topic"}, topic)
	}
}
