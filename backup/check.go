package backup

import (
	"context"

	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage/remote"
)

// Content is what a restore point has of one partition.
type Content struct {
	Topic     string
	Partition int32
	Tiered    bool
	// The restore point has the offsets from Start to End, exclusive. Those below Copied are in objects, which have Bytes bytes.
	Start, Copied, End, Bytes int64
	// Behind says why the partition is in an older state than the others, or is empty.
	Behind string
}

// Contents lists the partitions of which the restore point has records, by topic name. topic selects one topic unless it is empty.
func (p *Point) Contents(topic string) (contents []Content) {
	for _, c := range p.rangesOf(topic) {
		r := p.newReading(c, nil)
		content := Content{Topic: p.image.TopicByID(c.Topic).Name, Partition: c.Partition, Start: r.Start, Copied: r.Start, End: c.End, Behind: c.Behind}
		if r.key != nil {
			content.Tiered, content.Copied, content.Bytes = r.key.Tiered, max(r.Start, r.key.End), r.key.Bytes
		}
		if content.Tiered {
			content.Start = r.key.Start
		}
		contents = append(contents, content)
	}
	return contents
}

// LeftOut returns the topics that have remote.log.copy.disable=true. The restore point has only their tiered records.
func (p *Point) LeftOut() (topics []string) {
	for _, t := range p.image.Topics() {
		if disablesCopy(t) {
			topics = append(topics, t.Name)
		}
	}
	return topics
}

func disablesCopy(t *metadata.Topic) bool {
	return text.IsTrue(t.Configs["remote.log.copy.disable"])
}

func (p *Point) rangesOf(topic string) (ranges []Cut) {
	for _, c := range p.Cuts {
		if topic == "" || p.image.TopicByID(c.Topic).Name == topic {
			ranges = append(ranges, c)
		}
	}
	return ranges
}

// Check looks for missing and damaged objects among those that the restore point needs, including the tiered records that stay in the
// bucket at a restore. It reads the bundles and the footers of all objects, and with records also their records. The result has one
// line for each range of missing offsets.
func (p *Point) Check(ctx context.Context, store remote.Store, topic string, records bool) (findings []string, err error) {
	_, findings, err = p.findMissing(ctx, forCommand(store), fullReadBudget, p.rangesOf(topic), records)
	return findings, err
}
