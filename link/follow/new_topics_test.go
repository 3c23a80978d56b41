package follow

import (
	"testing"

	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/metadata"
)

func TestOnlyTheNamedPredecessorIsContinued(t *testing.T) {
	mirror := mirroredName{predecessor: metadata.ID{1}}
	for named, want := range map[metadata.ID]bool{{1}: true, {2}: false, {}: false} {
		if got := mirror.isContinuedBy(&source.Topic{Predecessor: named}); got != want {
			t.Errorf("a topic with the predecessor %v continues the mirror: %t", named, got)
		}
	}
	if (mirroredName{}).isContinuedBy(&source.Topic{}) {
		t.Error("a topic without a predecessor continues an unknown mirror")
	}
}
