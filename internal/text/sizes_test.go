package text

import (
	"strconv"
	"testing"
)

func TestParseRate(t *testing.T) {
	for text, want := range map[string]int64{
		"0": 0, "0MB": 0, "9,894": 9894, "12 B": 12, "1gb": 1e9, "1G": 1e9, "200m": 2e8, "010k": 1e4, " 1.5 GB ": 15e8, "1KB": 1000, "2 PB": 2e15,
		"1Gi": 1 << 30, "1TiB": 1 << 40, "1.1KiB": 1126, "1.5 MiB/s": 3 << 19,
	} {
		if got, ok := ParseRate(text); !ok || got != want {
			t.Errorf("%q is %d, %v, want %d", text, got, ok, want)
		}
	}
	for _, text := range []string{"", "B", "-1", "1,5GB", "1.500", "0.5 B", "0.0001kB", "99999 PB", "1iB", "1 Gbit", "1min"} {
		if got, ok := ParseRate(text); ok {
			t.Errorf("%q is %d", text, got)
		}
	}
}

func TestSize(t *testing.T) {
	for bytes, want := range map[int64]string{-1: "unknown", 0: "0 B", 999: "999 B", 4096: "4.1 kB", 127e8: "13 GB"} {
		if got := Size(bytes); got != want {
			t.Errorf("%d is %s, want %s", bytes, got, want)
		}
	}
}

func FuzzParseSize(f *testing.F) {
	for _, seed := range []string{"0", "200MB", "1.5 GiB", "0.1", "-1", "9999999999999999999g"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		size, ok := ParseSize(text)
		if again, valid := ParseRate(strconv.FormatInt(size, 10) + " B/s"); ok && (!valid || again != size) {
			t.Errorf("%q is %d, and then %d", text, size, again)
		}
	})
}
