package backup

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/metadata"
	snapshot "github.com/gregor-broker/gregor/metadata/backup"
	"github.com/gregor-broker/gregor/storage/remote"
)

// A restore of only the metadata and a take-over load no records. The cluster then reuses the offsets of the records that it lacks, and
// the restore points that have those expire. So both compare the cluster with the newest restore point, and tell the operator.

// shortfall is what a restore point has and a cluster lacks.
type shortfall struct {
	// unknown are the topics that the cluster lacks as a whole.
	unknown []string
	// shorter are the topics of which the cluster lacks some records, and records counts their offsets.
	shorter []string
	records int64
}

// shortfallOf compares the restore point with a cluster. end returns the offset up to which the cluster has the records of a cut.
func (p *Point) shortfallOf(hasTopic func(metadata.ID) bool, end func(Cut) int64) (s shortfall) {
	for _, t := range p.image.Topics() {
		if !hasTopic(t.ID) {
			s.unknown = append(s.unknown, t.Name)
		}
	}
	for _, c := range p.Cuts {
		if !hasTopic(c.Topic) {
			continue
		}
		if count := p.countFrom(c, end(c)); count > 0 {
			s.shorter, s.records = append(s.shorter, p.image.TopicByID(c.Topic).Name), s.records+count
		}
	}
	slices.Sort(s.unknown)
	slices.Sort(s.shorter)
	s.shorter = slices.Compact(s.shorter)
	return s
}

// String is empty if the cluster lacks nothing.
func (s shortfall) String() string {
	const mostNamed = 10
	var parts []string
	if len(s.unknown) > 0 {
		parts = append(parts, "the topics "+text.List(s.unknown, mostNamed))
	}
	if len(s.shorter) > 0 {
		parts = append(parts, fmt.Sprintf("about %d records of %s", s.records, text.List(s.shorter, mostNamed)))
	}
	return strings.Join(parts, ", and ")
}

// newestOf returns the newest usable one of some restore points, or nil.
func newestOf(ctx context.Context, store remote.Store, cluster string, listed []Listed) (*Point, error) {
	p, _, err := firstReadable(ctx, store, cluster, slices.Backward(listed))
	if isUnusable(err) {
		return nil, nil //nolint:nilnil // a damaged restore point must not prevent a recovery
	}
	return p, err
}

// WithoutReplica returns the topics with a partition that none of the brokers has, if the cluster backs up records. It needs no bucket.
func WithoutReplica(s snapshot.Snapshot, brokers []int32) (topics []string, _ error) {
	img, err := metadata.FromKVs(s.KVs, s.Revision)
	if err != nil || !img.Backup().Records {
		return nil, err
	}
	survived := func(id int32) bool { return slices.Contains(brokers, id) }
	for _, t := range img.Topics() {
		if slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return !slices.ContainsFunc(p.Replicas, survived) }) {
			topics = append(topics, t.Name)
		}
	}
	return topics, nil
}

// Missed is what a restore of only the metadata gives up of the newest restore point.
type Missed struct {
	// Topics have records in the restore point that the brokers may lack.
	Topics []string
	// Changes is the name of the restore point if that has later changes of topics, settings, users or ACLs.
	Changes string
}

// MissedBy compares a file of metadata and some brokers with the newest restore point. The logs are on other machines, so it goes by the ISRs.
func MissedBy(ctx context.Context, store remote.Store, file snapshot.Snapshot, brokers []int32) (m Missed, _ error) {
	img, err := metadata.FromKVs(file.KVs, file.Revision)
	if err != nil || img.Backup().Foreign() { // the later restore points are those of another cluster
		return m, err
	}
	listed, err := listPoints(ctx, store, img.ClusterID, numberOf(img.Backup().Newest))
	if err != nil {
		return m, err
	}
	p, err := newestOf(ctx, store, img.ClusterID, listed)
	if p == nil {
		return m, err
	}
	public, _, err := withoutSecrets(file.KVs)
	if err != nil {
		return m, err
	}
	if file.Revision < p.Metadata.Revision && !metadata.SameDefinitions(public, p.Metadata.KVs) {
		m.Changes = p.Name
	}
	// The restore finds the topics that are newer than the file in the logs. A newer file knows of deletions and of replicas that have caught up.
	newer := p.image
	if file.Revision > p.Metadata.Revision {
		newer = img
	}
	m.Topics = p.shortfallOf(func(id metadata.ID) bool { return newer.TopicByID(id) != nil }, func(c Cut) int64 {
		if isCompleteOn(p.image, c.PartitionID, brokers) || isCompleteOn(newer, c.PartitionID, brokers) {
			return c.End
		}
		return 0
	}).shorter
	return m, nil
}

// isCompleteOn says that some brokers have all committed records of a partition that any replica has.
func isCompleteOn(img *metadata.Image, id metadata.PartitionID, brokers []int32) bool {
	partitions := img.TopicByID(id.Topic).Partitions
	if int(id.Partition) >= len(partitions) {
		return false
	}
	p, survived := partitions[id.Partition], func(id int32) bool { return slices.Contains(brokers, id) }
	return slices.ContainsFunc(p.ISR, survived) || slices.ContainsFunc(p.ELR, survived) ||
		!slices.ContainsFunc(p.Replicas, func(id int32) bool { return !survived(id) })
}

// warnOfShorterLogs reports the records that the cluster has lost since the previous restore point, as by an unclean election. Nothing
// else would show that the new restore point is worse than the previous one.
func (s *Service) warnOfShorterLogs(previous, p *Point) {
	if previous == nil || !previous.Records || !p.Records {
		return
	}
	ranges := p.rangesByID()
	lost := previous.shortfallOf(func(metadata.ID) bool { return true }, func(c Cut) int64 {
		if now, found := ranges[c.PartitionID]; found && now.Behind == "" && !disablesCopy(p.image.TopicByID(c.Topic)) {
			return now.End
		}
		return c.End // the topic was deleted, or the cut is not at the log end
	})
	if lost.records > 0 {
		s.o.Log.Warn().Msgf("compared with the previous restore point, this cluster lacks %s. %s", lost, s.wayBackTo(previous))
	}
}

// afterMove is the remedy for a bucket that lacks the cluster's newest restore point because it is an outdated copy.
const afterMove = "after a move to another bucket, copy the missing objects (points/ last) from the old bucket, which may have the only copy of tiered records"

// checkTakeOver returns the warnings for a take-over. It rejects none for what the cluster lacks, because an operator may begin anew on
// purpose, and the earlier restore points stay for the keep time.
func (s *Service) checkTakeOver(ctx context.Context, newBucket bool) (warnings []string, _ error) {
	img := s.o.Cluster.Image()
	state := img.Backup()
	listed, err := listPoints(ctx, s.o.Bucket, img.ClusterID, numberOf(state.Newest))
	if err != nil {
		return nil, err
	}
	if !newBucket && state.Newest != "" && len(listed) == 0 {
		warnings = append(warnings, "the bucket lacks this cluster's newest restore point; "+afterMove)
	}
	p, err := newestOf(ctx, s.o.Bucket, img.ClusterID, listed)
	if p == nil || p.Name == state.Newest || slices.Contains(state.Noted, p.Name) {
		return warnings, err
	}
	ends := s.highestLogEnds(ctx, img, logEndsRequest{})
	lacks := p.shortfallOf(func(id metadata.ID) bool { return img.TopicByID(id) != nil }, func(c Cut) int64 {
		return p.endIn(img, c, ends[c.PartitionID])
	})
	if lacks.String() == "" {
		return warnings, nil
	}
	text := fmt.Sprintf("compared with the restore point of %s, this cluster lacks %s.", formatTime(p.taken()), lacks)
	return append(warnings, text+" "+s.wayBackTo(p)), nil
}

// wayBackTo says how long a restore point stays, once the cluster writes later ones.
func (s *Service) wayBackTo(p *Point) string {
	until := "the next cleanup of the bucket"
	if expiry := p.taken().Add(s.keep()); expiry.After(s.o.Now()) {
		until = formatTime(expiry)
	}
	return fmt.Sprintf(`--point %s has them until %s; see "Go back in time" in docs/backup.md`, p.Name, until)
}

// endIn returns the offset up to which a running cluster has the records of a cut. A restored log is longer than its records, so it ends
// at the first gap that the restore point does not have.
func (p *Point) endIn(img *metadata.Image, c Cut, logEnd int64) int64 {
	if key := img.Tier(c.Topic, c.Partition); key.IsTiered() {
		logEnd = max(logEnd, key.End)
	}
	for _, g := range img.Gaps(c.PartitionID) {
		shared := slices.ContainsFunc(p.image.Gaps(c.PartitionID), func(other metadata.Gap) bool { return other.MadeMs == g.MadeMs })
		if !g.Lost && !shared && g.To > p.firstOffset(c) {
			logEnd = min(logEnd, max(g.From, g.LogEnd))
		}
	}
	return logEnd
}

// checkedTakeOver is TakeOver for an operator, who is told what the cluster gives up.
func (s *Service) checkedTakeOver(ctx context.Context, newBucket bool) ([]string, error) {
	warnings, err := s.checkTakeOver(ctx, newBucket)
	if err == nil {
		err = s.TakeOver(ctx, newBucket)
	}
	if err != nil {
		return nil, err
	}
	for _, warning := range warnings {
		s.o.Log.Warn().Str("warning", warning).Msg("an operator has asked this cluster to take the bucket over")
	}
	return warnings, nil
}
