package kafka

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOffsetsCSV(t *testing.T) {
	for text, want := range map[string]string{"orders,0,5\n  \t\norders,1,6\n": "", "orders;0;5\n": "separate the fields by commas"} {
		file := filepath.Join(t.TempDir(), "offsets.csv")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := readPlan(file, []string{"g"})
		if want == "" && len(got["g"]) != 2 || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
}

func TestInvalidJSONOfOffsetsSaysWhy(t *testing.T) {
	if _, err := readOffsets([]byte(`{"partitions": [],}`)); err == nil || !strings.Contains(err.Error(), "invalid character '}'") {
		t.Error(err)
	}
}
