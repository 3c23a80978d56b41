package doctor

import (
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/doctor/diagnosis"
)

// A deployment replaces each static member once, whereas a crash loop replaces the same member again and again.
func TestRestartsOfStaticMembersCountByInstanceID(t *testing.T) {
	for instances, want := range map[string]int{"pod-0 pod-1 pod-2": 1, "pod-0 pod-0 pod-0": 3} {
		var g groupExam
		for id := range strings.FieldsSeq(instances) {
			g.events = append(g.events, diagnosis.GroupEvent{Event: string(group.MemberReplaced), Client: "shop", InstanceID: id})
		}
		if got := len(g.restarts()); got != want {
			t.Errorf("%s: %d restarts, want %d", instances, got, want)
		}
	}
}
