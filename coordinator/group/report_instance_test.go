package group

import (
	"slices"
	"testing"
)

func TestReplacementNamesItsInstanceID(t *testing.T) {
	for _, kind := range []string{"classic", "consumer", "streams"} {
		w := newCrashes(t, kind, 0)
		w.start("old", static("pod-0"))
		if kind != "classic" {
			// Epoch -2 releases the instance id.
			if err := w.send(w.processes["old"], -2); err != nil {
				t.Fatal(err)
			}
		}
		w.start("new", static("pod-0"))
		if !slices.ContainsFunc(w.changes, func(c Change) bool { return c.Kind == MemberReplaced && c.InstanceID == "pod-0" }) {
			t.Errorf("%s: no replacement of pod-0 among %+v", kind, w.changes)
		}
	}
}
