package follow

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/metadata"
)

// partitionsAtOnce bounds what one request to the controller makes, so that its other work goes on in between.
const partitionsAtOnce = 2000

var coordinatorTopics = []string{metadata.OffsetsTopic, metadata.TransactionsTopic, metadata.ShareStateTopic}

// syncTopics makes the shadows what the source's topics are.
func (d *linkCoordinator) syncTopics(ctx context.Context, link *metadata.Link, in *inspection, f *Findings) {
	for _, err := range in.failed {
		f.obstacle("", "%v", err)
	}
	for _, warning := range d.validationWithoutSchemas(in) {
		f.addProblem("", "%s", warning)
	}
	d.rememberNames()
	d.endMirrors(ctx, link, in.view, f) // first: one may be in the way of its successor
	d.noteEpochs(ctx, link, in.view, f)
	img := d.o.Cluster.Image()
	findLostObjects(img, f)
	gathered := sync.OnceValue(func() *reports { return d.gather(ctx, img, link.Groups == metadata.GroupsByLog) })
	var unsigned map[string]bool
	if link.Groups == metadata.GroupsByLog {
		if hidden, err := d.source.Hidden(ctx, coordinatorTopics); err != nil || len(hidden) > 0 {
			f.obstacle("", "The link cannot see the coordinators' topics: %v", cmp.Or(err, reject(nil, "it needs READ on %s", some(hidden))))
		}
		r := gathered()
		var losses []Trouble
		unsigned, losses = hashRules(img, r, f)
		f.Obstacles = append(f.Obstacles, losses...)
		d.findHiddenByOffsets(ctx, link, in, r)
	}
	var changed []metadata.SourceTopic
	current := map[string]bool{}
	for _, t := range in.topics {
		here := img.TopicByID(t.ID)
		if here == nil && d.lacksACLs(in, t.Name) {
			f.obstacle(t.Name, "It is not copied until the link can copy its ACLs.")
			continue
		}
		want := d.wanted(t, here, in, f)
		if want.Unsigned = unsigned[t.Name]; here == nil {
			d.placeConsumers(ctx, link, in.view, &want)
		}
		if img.IsShadow(here) && text.IsTrue(here.Configs[tieredKey]) && !text.IsTrue(want.Configs[tieredKey]) && d.o.Config.AllowsTieredTopics() {
			want.Configs = d.endTiering(img, here, want.Configs, gathered(), f)
		}
		if current[t.Name] = img.IsShadow(here) && !differs(here, want); !current[t.Name] {
			changed = append(changed, want)
		}
	}
	d.send(ctx, link, changed, f)
	if d.allTopics = nil; in.hidesNoTopic {
		d.allTopics = in.view.ByID
	}
	d.verifyRestored(ctx, link, in.view, current, f)
	d.raise(ctx, closeEpochs(d.o.Cluster.Image(), link, in.view))
}

// wanted is a topic of the source as its shadow is to be. here may be nil.
func (d *linkCoordinator) wanted(t *source.Topic, here *metadata.Topic, in *inspection, f *Findings) metadata.SourceTopic {
	want := metadata.SourceTopic{Name: t.Name, ID: t.ID, Replicas: t.Partitions[0].Replicas, Predecessor: t.Predecessor}
	for _, p := range t.Partitions { // one that is being reassigned lists its old replicas and its new ones
		want.Epochs, want.Replicas = append(want.Epochs, p.LeaderEpoch), min(want.Replicas, p.Replicas)
	}
	switch configs, told := in.configs[t.Name]; {
	case told:
		var rejected []string
		if want.Configs, rejected = settingsOf(d.o.Config, configs); len(rejected) > 0 {
			f.addProblem(t.Name, "Not valid here, and left out: %s", some(rejected))
		}
	case here != nil:
		want.Configs = here.Configs
		if !maps.Equal(metadata.ShadowConfigs(nil, here.Configs), d.cautiousSettings(t.Name)) { // an old retention may delete records at the switch
			f.obstacle(t.Name, "Its copied settings may be out of date. The link may have lost DESCRIBE_CONFIGS on it.")
		}
	default:
		want.Configs = d.cautiousSettings(t.Name)
	}
	return want
}

func differs(here *metadata.Topic, want metadata.SourceTopic) bool {
	return here.Gone || len(want.Epochs) > int(here.Followed()) || here.Unsigned != want.Unsigned ||
		!maps.Equal(here.Configs, metadata.ShadowConfigs(here, want.Configs))
}

// endedTopics finds the shadows that the source has deleted. One that it only does not show is an obstacle.
func (d *linkCoordinator) endedTopics(ctx context.Context, view *source.View, f *Findings) (ended []metadata.SourceTopic) {
	img, link := d.link()
	replaced := func(t *metadata.Topic) bool { return view.Topics[t.Name] != nil }
	var unseen []metadata.ID
	for _, t := range img.Topics() {
		if link != nil && img.IsShadow(t) && view.ByID[t.ID] == nil && (!t.Gone || link.Deletes || link.Forward && replaced(t)) {
			unseen = append(unseen, t.ID)
		}
	}
	if len(unseen) == 0 {
		return nil
	}
	deleted, err := d.source.Deleted(ctx, unseen)
	for _, id := range unseen {
		if t := img.TopicByID(id); err == nil && slices.Contains(deleted, id) {
			ended = append(ended, metadata.SourceTopic{Name: t.Name, ID: id, Gone: true, Replaced: replaced(t)})
		} else {
			f.obstacle(t.Name, "The source does not show it any more. The link may have lost READ on it.")
		}
	}
	return ended
}

// send has the controller carry out changes, some at a time.
func (d *linkCoordinator) send(ctx context.Context, link *metadata.Link, topics []metadata.SourceTopic, f *Findings) {
	for len(topics) > 0 {
		n, partitions := 0, 0
		for ; n < len(topics) && partitions < partitionsAtOnce; n++ {
			partitions += max(len(topics[n].Epochs), 1)
		}
		results, err := d.o.Cluster.SyncShadows(ctx, link.ID, topics[:n])
		if err != nil {
			f.obstacle("", "Topics cannot be made or changed: %v", decided(metadata.Outcome{}, err))
			return
		}
		for _, r := range results {
			if r.Err != nil {
				f.obstacle(r.Name, "%s", r.Message)
			}
		}
		topics = topics[n:]
	}
}

// closeEpochs finds the shadows whose leader epoch the source's has come close to (rule F2).
func closeEpochs(img *metadata.Image, link *metadata.Link, view *source.View) (raises []metadata.EpochRaise) {
	for t, id := range eachMirror(img) {
		if there, known := partitionIn(view, id); known && metadata.EpochIsClose(t.Partitions[id.Partition].LeaderEpoch, there.LeaderEpoch) {
			raises = append(raises, metadata.EpochRaise{PartitionID: id, Epoch: link.EpochAbove(there.LeaderEpoch)})
		}
	}
	return raises
}

var lostIfMisplaced = map[string]string{
	metadata.OffsetsTopic:      "such groups lose their committed offsets, so reset these before the consumers start",
	metadata.TransactionsTopic: "such transactional ids lose their state",
	metadata.ShareStateTopic:   "such share groups lose their start offsets, so reset these before the consumers start",
}

// hashRules finds out by which rule the source puts keys into its coordinators' topics: Kafka's, or
// gregor's. No request tells, but the keys that are there do. By a wrong rule half of the groups would
// find no offsets. losses are the obstacles that a switch with Now accepts. The others go to f.
func hashRules(img *metadata.Image, r *reports, f *Findings) (unsigned map[string]bool, losses []Trouble) {
	unsigned = map[string]bool{}
	for _, name := range coordinatorTopics {
		t := img.Topic(name)
		if !img.IsShadow(t) {
			continue
		}
		var notAsKafka, notUnsigned string
		for n := range t.Followed() {
			s := r.standbyShards[metadata.PartitionID{Topic: t.ID, Partition: n}]
			notAsKafka, notUnsigned = cmp.Or(notAsKafka, s.NotAsKafka), cmp.Or(notUnsigned, s.NotUnsigned)
			if s.Trouble != "" {
				f.Obstacles = append(f.Obstacles, Trouble{Topic: name, Partition: n, What: s.Trouble})
			}
			if s.Loss != "" {
				losses = append(losses, Trouble{Topic: name, Partition: n, What: s.Loss})
			}
		}
		switch {
		case notAsKafka != "" && notUnsigned != "":
			example := notAsKafka
			if t.Unsigned {
				example = notUnsigned
			}
			losses = append(losses, Trouble{Topic: name, Partition: -1, What: fmt.Sprintf("%q is not where gregor would look for it, and others may not be either. "+
				"With --now, %s. Before the cutover, add the link again with --groups offsets to avoid that.", example, lostIfMisplaced[name])})
			unsigned[name] = t.Unsigned
		case notAsKafka != "":
			unsigned[name] = true
		case notUnsigned == "":
			unsigned[name] = t.Unsigned
		}
	}
	return unsigned, losses
}
