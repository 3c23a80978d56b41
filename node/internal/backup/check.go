package backup

import (
	"context"
	"fmt"
	"strings"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication/tier/object"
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
	for _, c := range p.cutsOf(topic) {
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
		if strings.EqualFold(strings.TrimSpace(t.Configs["remote.log.copy.disable"]), "true") {
			topics = append(topics, t.Name)
		}
	}
	return topics
}

func (p *Point) cutsOf(topic string) (cuts []Cut) {
	for _, c := range p.Cuts {
		if topic == "" || p.image.TopicByID(c.Topic).Name == topic {
			cuts = append(cuts, c)
		}
	}
	return cuts
}

// Check looks for missing and damaged objects among those that the restore point needs, including the tiered records that stay in the
// bucket at a restore. It reads the bundles and the footers of all objects, and with records also their records. The result has one
// line for each finding.
func (p *Point) Check(ctx context.Context, store remote.Store, topic string, records bool) (findings []string, _ error) {
	var readings []*reading
	found := map[*reading]*[]error{}
	for _, c := range p.cutsOf(topic) {
		r := p.newReading(c, func([]byte) error { return nil })
		readings, found[r] = append(readings, r), new([]error)
	}
	err := inParallel(ctx, readings, func(ctx context.Context, r *reading) (err error) {
		if r.key == nil {
			return nil
		}
		from := r.position
		if r.position = max(r.position, r.key.End); r.key.Tiered {
			from = r.key.Start
		}
		*found[r], err = checkObjects(ctx, store, object.Folder(p.image.ClusterID, r.key.Folder, r.Partition), r.key, from, records)
		return err
	})
	if err == nil {
		err = p.readRecords(ctx, store, readings, func(*reading) error { return nil })
	}
	for _, r := range readings {
		for _, damage := range append(*found[r], r.damage) {
			if damage != nil {
				findings = append(findings, fmt.Sprintf("%s: %v", p.partitionName(r.PartitionID), damage))
			}
		}
	}
	return findings, err
}

// checkObjects returns the damage among the objects of a tier key from an offset on. It goes on after a damaged object.
func checkObjects(ctx context.Context, store remote.Store, folder string, key *metadata.Tier, from int64, records bool) (damage []error, _ error) {
	head, found := object.Head(key)
	if !found || from >= key.End {
		return nil, nil
	}
	footers := lastFooter(object.FootersIn(store, folder))
	for entry, err := range object.Walk(ctx, footers, head, object.Above(from)) {
		end := key.End // without a list of objects, none of the rest can be found
		if err == nil {
			var footer *object.Footer
			if footer, err = footers(ctx, entry.Ref); err == nil && records {
				err = readChunks(ctx, store, nil, objectChunks{folder + entry.Name.String(), footer.Chunks}.only, func(object.Chunk, []byte) error { return nil })
			}
			end = entry.Name.End
		}
		if isDamage(err) {
			damage = append(damage, fmt.Errorf("the offsets %d to %d: %w", from, end-1, err))
		} else if err != nil {
			return damage, err
		}
		from = end
	}
	return damage, nil
}
