package main

import (
	"bytes"
	"context"
	"math"
	"path"
	"slices"

	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
)

// loseObject takes an object from the bucket that the newest restore point needs, and whose records the disks have. The cluster
// must notice the loss at its next verification, and store these records again.
func (c *cluster) loseObject() {
	s, b, img := c.sim, c.sim.bucket, c.image()
	if len(b.kept) == 0 {
		return
	}
	onDisks := map[string]bool{}
	for id, key := range img.Tiers() {
		t := img.TopicByID(id.Topic)
		onDisks[object.Folder(img.ClusterID, key.Folder, id.Partition)] = t != nil && t.Configs["remote.storage.enable"] != "true"
	}
	kind := pick("bundles", "topics")
	among := slices.DeleteFunc(slices.Clone(b.kept[len(b.kept)-1].needs), func(name string) bool {
		return kindOfObject(name) != kind || kind == "topics" && !onDisks[path.Dir(name)+"/"] || b.hasLost(name)
	})
	if len(among) == 0 {
		return
	}
	ctx, name := context.Background(), pick(among...)
	b.hadFaults = true
	s.tracef("FAULT the bucket loses %s", name)
	s.count("objects that the bucket lost: %s", kind)
	data, err := remote.ReadAll(ctx, b.objects, name, math.MaxInt32)
	s.check(name, err)
	s.check(name, b.lost.Put(ctx, name, bytes.NewReader(data), int64(len(data))))
	s.check(name, b.objects.Delete(ctx, name))
}

func (b *bucket) hasLost(name string) bool {
	_, err := remote.Stat(context.Background(), b.lost, name)
	return err == nil
}

// lostObjectOf returns a lost object that a kept restore point needs, or "".
func (b *bucket) lostObjectOf(point string) string {
	for _, p := range b.kept {
		if p.name != point {
			continue
		}
		if i := slices.IndexFunc(p.needs, b.hasLost); i >= 0 {
			return p.needs[i]
		}
	}
	return ""
}

// withLost lets a judge follow the footers of a tier key across a lost object.
type withLost struct{ *bucket }

func (b withLost) Get(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	if b.hasLost(name) {
		return b.lost.Get(ctx, name, offset, length)
	}
	return b.objects.Get(ctx, name, offset, length)
}
