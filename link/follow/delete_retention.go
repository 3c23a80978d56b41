package follow

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/storage"
)

// settingsValidFor keeps the first copy of a compacted topic, whose responses all have gaps, from asking for the settings each time.
const settingsValidFor = time.Second

// retentionLeader is a broker of the source. It adds the source's present delete.retention.ms to the partitions whose records have
// a gap, because that setting decides whether the gap may hide a tombstone, and the copied setting is older than the records.
// One fetcher uses it.
type retentionLeader struct {
	replication.Leader
	n *session
	// ends are the log ends of the session's partitions.
	ends map[replication.PartitionID]int64
	// settings are the responses about topics since askedAt.
	settings map[string]source.Configs
	askedAt  time.Time
}

func (r *retentionLeader) Fetch(ctx context.Context, req *replication.FetchRequest, resp *replication.FetchResponse) error {
	r.notePositions(req)
	if err := r.Leader.Fetch(ctx, req, resp); err != nil {
		return err
	}
	if time.Since(r.askedAt) >= settingsValidFor {
		r.settings = nil
	}
	img := r.n.o.Cluster.Image()
	var names []string
	gaps := map[*replication.Fetched]string{}
	for i := range resp.Partitions {
		f := &resp.Partitions[i]
		_, hasGap := storage.FirstGap(f.Records, r.ends[f.PartitionID])
		if t := img.TopicByID(f.Topic); t != nil && hasGap {
			names, gaps[f] = append(names, t.Name), t.Name
		}
	}
	if slices.ContainsFunc(names, func(name string) bool { _, known := r.settings[name]; return !known }) {
		r.askSettings(ctx, names)
	}
	for f, name := range gaps {
		switch settings := r.settings[name]; {
		case settings.Err == nil:
			if ms, err := strconv.ParseInt(settings.Values["delete.retention.ms"].Value, 10, 64); err == nil {
				f.SourceDeleteRetentionMs = &ms
			}
		case !lacksRight(settings.Err):
			f.Records, f.Err = nil, fmt.Errorf("the source does not tell the topic's delete.retention.ms: %s", settings.Err.Error())
		}
	}
	return nil
}

// notePositions keeps ends current, because a request in a session names only the partitions whose log end has changed.
func (r *retentionLeader) notePositions(req *replication.FetchRequest) {
	if r.ends == nil || req.SessionEpoch == 0 {
		r.ends = map[replication.PartitionID]int64{}
	}
	for _, id := range req.Forgotten {
		delete(r.ends, id)
	}
	for _, p := range req.Partitions {
		r.ends[p.PartitionID] = p.Offset
	}
}

func (r *retentionLeader) askSettings(ctx context.Context, topics []string) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	told, err := r.n.source.Configs(ctx, topics)
	r.settings, r.askedAt = map[string]source.Configs{}, time.Now()
	for _, name := range topics {
		r.settings[name] = source.Configs{Values: told[name].Values, Err: cmp.Or(err, told[name].Err)}
	}
}
