package follow

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

// sampleBytes is how much of each partition of the source's offsets topic is searched for group ids.
const sampleBytes = 256 << 10

// preferLog makes the link follow groups by log if such a link could cut over. Otherwise it warns, or fails if log was demanded.
func preferLog(ctx context.Context, from *source.Source, view *source.View, link *metadata.Link, inspected *Survey) error {
	demanded := link.Groups == metadata.GroupsByLog
	switch denied, err := closedCoordinators(ctx, from, view); {
	case err != nil:
		return reject(kerr.InvalidRequest, "The source does not say whether its coordinators' topics may be read: %v", err)
	case len(denied) > 0 && demanded:
		return reject(kerr.PolicyViolation, "Following groups by log needs READ on %s.", some(denied))
	case len(denied) > 0:
		inspected.Warnings = append(inspected.Warnings, fmt.Sprintf("With READ on %s, members and open transactions would continue after the cutover.", some(denied)))
		return nil
	}
	const reason = "The source appears to have been cut over with --groups log, so its groups would not be found in a copy of " + metadata.OffsetsTopic + "."
	switch extra, err := mayHaveTrialPartition(ctx, from, view.Topics[metadata.OffsetsTopic]); {
	case err != nil:
		return reject(kerr.InvalidRequest, "The source's %s cannot be read: %v", metadata.OffsetsTopic, err)
	case extra && demanded:
		return reject(kerr.PolicyViolation, "%s Use --groups offsets.", reason)
	case extra:
		inspected.Warnings = append(inspected.Warnings, reason+" The link uses --groups offsets.")
	default:
		link.Groups = metadata.GroupsByLog
	}
	return nil
}

// mayHaveTrialPartition says whether the last partition of the source's offsets topic may be the one that a link adds for
// metadata.TrialPrefix. No request tells. But a topic that came through a link has high leader epochs, and if the epochs
// are high from age, the groups show that all partitions are in use. t may be nil.
func mayHaveTrialPartition(ctx context.Context, from *source.Source, t *source.Topic) (bool, error) {
	if t == nil || len(t.Partitions) < 2 || !slices.ContainsFunc(t.Partitions, func(p source.Partition) bool { return metadata.EpochMayBeOfLink(p.LeaderEpoch) }) {
		return false, nil
	}
	ids := make([]metadata.PartitionID, len(t.Partitions))
	for n := range ids {
		ids[n] = metadata.PartitionID{Topic: t.ID, Partition: int32(n)}
	}
	ends, groups := from.Ends(ctx, ids), make([][]string, len(ids))
	for n, id := range ids {
		end := ends[id]
		if end.Err == nil && end.Start == end.End {
			continue
		}
		got, err := from.ReadUncommitted(ctx, id, end.Start, sampleBytes)
		if err = cmp.Or(end.Err, err); err == nil {
			groups[n], err = groupsIn(got.Bytes)
		}
		if err != nil {
			return false, fmt.Errorf("partition %d: %w", n, err)
		}
	}
	return !hashedOverAll(groups), nil
}

// hashedOverAll says whether the groups of each partition fit a hash over all partitions, and none that leaves out the last.
func hashedOverAll(groups [][]string) bool {
	fit := func(count int, unsigned bool) bool {
		for n, ids := range groups {
			if slices.ContainsFunc(ids, func(id string) bool { return metadata.HashShard(id, int32(count), unsigned) != int32(n) }) {
				return false
			}
		}
		return true
	}
	all := len(groups)
	return (fit(all, false) || fit(all, true)) && !fit(all-1, false) && !fit(all-1, true)
}

// groupsIn lists the groups that commit offsets in whole batches of the offsets topic, except those of metadata.TrialPrefix.
func groupsIn(batches []byte) (groups []string, _ error) {
	for b, err := range protocol.BatchesOrError(batches) {
		if err != nil {
			return nil, err
		}
		if b.IsControl() || b.Count() == 0 {
			continue
		}
		r := b.Records(maxLateBatchBytes)
		for record := range r.WithoutHeaders {
			if id, isCommit := committer(record.Key); isCommit && !strings.HasPrefix(id, metadata.TrialPrefix) {
				groups = append(groups, id)
				break // one of each batch bounds the memory
			}
		}
		if err := r.Err(); err != nil {
			return nil, err
		}
	}
	return groups, nil
}

// committer returns the group in the key of a committed offset, which begins with the type 0 or 1 and the group's length.
func committer(key []byte) (group string, isCommit bool) {
	if len(key) < 4 || binary.BigEndian.Uint16(key) > 1 {
		return "", false
	}
	length, rest := int(binary.BigEndian.Uint16(key[2:])), key[4:]
	return string(rest[:min(length, len(rest))]), length <= len(rest)
}
