package space

import "testing"

func TestSpaceLevelsAreInOrder(t *testing.T) {
	for reserve := int64(1 << 10); reserve < 1<<40; reserve += reserve / 7 {
		if l := levelsOf(reserve); reserve <= l.copies || l.copies <= l.appends || l.appends <= l.last || l.appends >= 2*halfReserveFile(reserve) {
			t.Errorf("a reserve of %d bytes: %+v", reserve, l)
		}
	}
}

func TestDefaultReserve(t *testing.T) {
	for total, want := range map[int64]int64{32 << 20: 8 << 20, 64 << 20: 16 << 20, 2000 << 20: 100 << 20, 1 << 40: 256 << 20} {
		if got := (Limits{MinFreeBytes: DefaultReserve}).reserve(total); got != want {
			t.Errorf("a volume of %d bytes has a reserve of %d, want %d", total, got, want)
		}
	}
}
