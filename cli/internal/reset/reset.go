// Package reset connects package offsetreset with the commands' client.
package reset

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/gregor-broker/gregor/admin/offsetreset"
	"github.com/gregor-broker/gregor/admin/outcome"
	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/delayed"
)

// Plan finds the new offsets of a group, and changes nothing.
func Plan(ctx context.Context, admin *cli.Admin, targets map[cli.TopicPartition]offsetreset.Target, committed map[cli.TopicPartition]requests.Committed) ([]offsetreset.Change, error) {
	r := offsetreset.Request{Targets: targets, Committed: map[cli.TopicPartition]int64{}, ShareLag: map[cli.TopicPartition]int64{}}
	delays := map[cli.TopicPartition]delayed.State{}
	r.DelayOf = func(tp cli.TopicPartition) delayed.State { return delays[tp] }
	for tp, o := range committed {
		r.Committed[tp] = o.At
		if o.ShareLag != nil {
			r.ShareLag[tp] = *o.ShareLag
		}
	}
	return r.Plan(func(partitions []cli.TopicPartition, timestamp int64) (map[cli.TopicPartition]int64, error) {
		offsets, err := admin.OffsetsAt(ctx, partitions, timestamp)
		found, unknown := offsets.All()
		if err = cmp.Or(err, unknown); err != nil {
			return nil, err
		}
		maps.Copy(delays, offsets.Delays())
		for _, tp := range partitions {
			if _, ok := found[tp]; !ok {
				found[tp] = offsetreset.None
			}
		}
		return found, nil
	})
}

// Commit stores the offsets of a consumer group or a Streams group. Several goroutines may call it at once.
func Commit(ctx context.Context, admin *cli.Admin, group string, offsets map[cli.TopicPartition]int64) error {
	if len(offsets) == 0 {
		return nil
	}
	ids := map[string][16]byte{}
	for tp := range offsets {
		ids[tp.Topic] = [16]byte{}
	}
	topics, err := admin.ListTopicsWithInternal(ctx, slices.Collect(maps.Keys(ids))...)
	if err = cmp.Or(err, topics.Error()); err != nil {
		return outcome.Refusal(cli.Refused(err))
	}
	for name, t := range topics {
		ids[name] = t.ID
	}
	return requests.IdleGroup{ID: group, Coordinator: admin, TopicIDs: ids}.Commit(ctx, offsets)
}

// CommitShare stores the start offsets of a share group.
func CommitShare(ctx context.Context, admin *cli.Admin, group string, offsets map[cli.TopicPartition]int64) error {
	return requests.IdleGroup{ID: group, Share: true, Coordinator: admin}.Commit(ctx, offsets)
}

// Explain words the error of a commit, to follow the group's name.
func Explain(err error) string {
	result := map[outcome.Kind]string{
		outcome.Refused: "was not reset", outcome.PartlyDone: "was only partly reset", outcome.Unknown: "may or may not have been reset",
	}[outcome.Of(err)]
	return outcome.Explain(result+": "+cli.Refused(err).Error(), err)
}
