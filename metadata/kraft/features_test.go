package kraft

import "testing"

func TestUnknownFeatureLevelsAreNotInherited(t *testing.T) {
	for name, highest := range map[string]int16{"metadata.version": 34, "share.version": 2, "mirror.version": 0} {
		for _, level := range []int16{highest, highest + 1, 99} {
			_, err := read(t, batch(0, 1, record(12, 0).str(name).int16(level).tagged())).Inheritance()
			if rejected := err != nil; rejected != (level > highest) {
				t.Errorf("%s=%d: %v", name, level, err)
			}
		}
	}
}
