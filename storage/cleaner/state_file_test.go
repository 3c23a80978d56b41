package cleaner

import (
	"errors"
	"math"
	"testing"

	agreed "github.com/gregor-broker/gregor/internal/compaction"
	"github.com/gregor-broker/gregor/storage/format"
)

func FuzzCompactionState(f *testing.F) {
	f.Add(EncodeState(agreed.State{}, Notes{}))
	notes := Notes{Releases: []Release{{1, 7}, {3, 8}}, Waiting: []WaitingRun{{1, 2, 100}}, CopiedBasis: 3}
	f.Add(EncodeState(agreed.State{Clean: math.MaxInt64, Removal: 2, Basis: agreed.Position{Offset: 3, Epoch: -1}, Origin: 4, Foreign: 5}, notes))
	f.Add([]byte(`{"version":1,"removalOffset":1}`))
	f.Add([]byte("null"))
	f.Fuzz(func(t *testing.T, data []byte) {
		s, notes, err := ParseState("x", data)
		if err != nil {
			if !errors.As(err, new(*format.CorruptError)) {
				t.Fatal(err)
			}
			return
		}
		if notes.ExpiredBelow(1, 0) > s.Removal {
			t.Fatalf("%+v releases more than %+v", notes, s)
		}
		if again, _, err := ParseState("y", EncodeState(s, notes)); err != nil || again != s || !s.Valid() {
			t.Fatalf("%+v became %+v, %v", s, again, err)
		}
	})
}
