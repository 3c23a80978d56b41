package metadata

import (
	"encoding/binary"
	"testing"
)

func TestADeletionIsRememberedUnlessItsIDIsBack(t *testing.T) {
	img := imageOf(t,
		partKey(ID{1}, 0), partitionRecord{V: 1, Replicas: []int32{1}},
		topicKey("t"), topicRecord{V: 1, ID: textID{1}, Partitions: 1},
	)
	after, err := img.With(DeleteTopics(img, []TopicRef{{Name: "t"}}, false)[0].Plan.Commit)
	if err != nil {
		t.Fatal(err)
	}
	if img.WasDeleted(ID{1}) || !after.WasDeleted(ID{1}) || after.WasDeleted(ID{2}) {
		t.Error("only the deleted topic must count, and only after its deletion")
	}
	topic := img.Topic("t")
	back, err := after.With([]Change{putPart(topic.ID, 0, topic.Partitions[0], 0), putTopic(topic, 1, nil, 0)})
	if err != nil || back.WasDeleted(ID{1}) {
		t.Errorf("a topic that exists counts as deleted (%v)", err)
	}
}

func TestOnlyTheOldestDeletionsAreForgotten(t *testing.T) {
	const count = rememberedDeletions + deletionsForgottenAtOnce
	idOf := func(n int) (id ID) {
		binary.LittleEndian.PutUint32(id[:], uint32(n+1)) // ids are not in the order of their deletions
		return id
	}
	var kvs []KV
	for n := range count {
		kvs = append(kvs, KV{Key: deletedKey(idOf(n)), Value: encode(deletedTopicRecord{V: 1}), ModRevision: int64(n + 1)})
	}
	img, err := FromKVs(kvs, count)
	if err == nil {
		img, err = img.With(ForgetOldDeletions(img))
	}
	if err != nil {
		t.Fatal(err)
	}
	for n := range count {
		if want := n >= deletionsForgottenAtOnce; img.WasDeleted(idOf(n)) != want {
			t.Fatalf("deletion %d is remembered: %v", n, !want)
		}
	}
	if more := ForgetOldDeletions(img); len(more) > 0 {
		t.Errorf("%d more deletions are to be forgotten", len(more))
	}
}
