package group

import (
	"slices"
	"testing"

	"github.com/gregor-broker/gregor/metadata"
)

// linkedWorld follows the mirror topics t and u of a source, where the mirror topic "gone" was deleted. The topic "own" is no mirror.
func linkedWorld(t *testing.T) *world {
	w := newWorld(t)
	w.img = imageOf(t, 1, storedKey("follow/old", `{"v":1,"name":"old","groups":"offsets","state":"shadow"}`),
		storedTopicKeys("t", 2, `,"link":"old"`), storedTopicKeys("u", 1, `,"link":"old"`),
		storedTopicKeys("gone", 1, `,"link":"old","gone":true`), storedTopicKeys("own", 1, ""))
	return w
}

// copyOffsets returns the number of records that were written.
func (w *world) copyOffsets(group string, offsets ...Copied) int {
	written := len(w.log)
	w.apply(w.s.CopyOffsets(w.now, w.ticket(), map[string][]Copied{group: offsets}, nil))
	return len(w.log) - written
}

func TestCopyWritesOnlyTheDifferencesInMirrorTopics(t *testing.T) {
	w := linkedWorld(t)
	w.commitTo("own", outsider, 1)
	w.commitTo("gone", outsider, 2)
	inT, inU := Copied{Topic: "t", Offset: 5}, Copied{Topic: "u", Offset: 6}
	ignored := []Copied{{Topic: "own", Offset: 9}, {Topic: "gone", Offset: 9}, {Topic: "t", Partition: 2}, {Topic: "t", Partition: 1, Offset: -1}}
	wantEqual(t, "records of the first copy", w.copyOffsets("g", append(ignored, inT, inU)...), 2)
	wantEqual(t, "records of the same copy", w.copyOffsets("g", inT, inU), 0)
	wantEqual(t, "records of a copy without u", w.copyOffsets("g", inT), 1)
	wantPrinted(t, "offsets", w.s.committed("g"), "map[gone:map[0:2] own:map[0:1] t:map[0:5]]")
	wantEqual(t, "records for a group that runs here", w.copyOffsets(metadata.TrialPrefix+"g", inT), 0)
}

func TestCutoverMovesCopiedOffsetsIntoTheirLogs(t *testing.T) {
	w, trial := linkedWorld(t), commitRequest("", -1, 0, 500)
	w.copyOffsets("g", Copied{Topic: "t", Offset: 500}, Copied{Topic: "t", Partition: 1, Offset: 5}, Copied{Topic: "u", Offset: 500})
	trial.Group = metadata.TrialPrefix + "g"
	w.apply(w.s.OffsetCommit(w.now, w.ticket(), trial, Sender{}))
	lowered := responseTo[int](w, w.s.SettleOffsetsWithin(w.now, w.ticket(), map[string][]int64{"t": {10, 10}}, map[string][]int64{"t": {100, 100}}, nil))
	wantEqual(t, "lowered offsets", lowered, 1)
	wantPrinted(t, "the copied group", w.s.committed("g"), "map[t:map[0:100 1:10] u:map[0:500]]")
	wantPrinted(t, "the group that runs here", w.s.committed(trial.Group), "map[t:map[0:500]]")
}

func TestLinkFindsOffsetsInTopicsThatAreGoneOrAbsent(t *testing.T) {
	w := linkedWorld(t)
	w.commitTo("t", outsider, 1)
	wantPrinted(t, "at first", slices.Concat(w.s.GroupsWithKeptOffsets(nil), w.s.AbsentTopics()), "[]")
	w.commitTo("gone", outsider, 2)
	w.commitTo("absent", outsider, 3)
	wantPrinted(t, "groups in gone topics", w.s.GroupsWithKeptOffsets(nil), "[g]")
	wantPrinted(t, "absent topics", w.s.AbsentTopics(), "[absent]")

	w = linkedWorld(t)
	w.shareBeat("a", 0, false, "gone")
	wantPrinted(t, "share groups in gone topics", w.s.GroupsWithKeptOffsets(nil), "[g]")
}

func TestCommittedOffsetsLeaveOutFormerTopics(t *testing.T) {
	w := newWorld(t)
	w.img = namedTopic(t, "t", 1)
	w.commitTo("t", outsider, 5)
	offsets, _ := w.s.CommittedOffsets("g")
	wantEqual(t, "offsets", len(offsets), 1)
	w.img = namedTopic(t, "t", 2)
	offsets, _ = w.s.CommittedOffsets("g")
	wantEqual(t, "offsets after the topic was created again", len(offsets), 0)
}
