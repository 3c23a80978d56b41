package kafka

import (
	"bytes"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

// FuzzPlacement checks that a plan which is accepted is printed as the same plan.
func FuzzPlacement(f *testing.F) {
	f.Add([]byte(`{"partitions": [{"topic": "a", "partition": 0, "replicas": [1, 2], "log_dirs": ["any", "/b"]}]}`))
	f.Add([]byte(`{"partitions": [{"topic": "a", "partition": 0, "replicas": [null]}, null]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		plan, err := readPlacement(text)
		if err != nil {
			return
		}
		var printed bytes.Buffer
		if err := plan.print(&printed); err != nil {
			t.Fatal(err)
		}
		if again, err := readPlacement(printed.Bytes()); err != nil || !reflect.DeepEqual(plan, again) {
			t.Errorf("%v became %v (%v)", plan, again, err)
		}
	})
}

// FuzzDumpLog reads any bytes as every kind of file. No damage keeps the later files from being dumped.
func FuzzDumpLog(f *testing.F) {
	seeds, _ := filepath.Glob("testdata/logs/*/*")
	for _, path := range seeds {
		data, err := os.ReadFile(path)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	dir := f.TempDir()
	f.Fuzz(func(t *testing.T, data []byte) {
		var files []string
		for _, name := range []string{"0.log", "0.index", "0.timeindex", "0.txnindex", "0.snapshot"} {
			files = append(files, filepath.Join(dir, name))
			if err := os.WriteFile(filepath.Join(dir, name), data, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		for _, mode := range []string{"--print-data-log", "--offsets-decoder", "--transaction-log-decoder"} {
			var out strings.Builder
			Run(t.Context(), quiet(&out), "kafka-dump-log", []string{mode, "--files", strings.Join(files, ",")})
			if !strings.Contains(out.String(), "Dumping "+files[len(files)-1]) {
				t.Errorf("%s ended early:\n%s", mode, &out)
			}
		}
	})
}

func TestEveryToolIsInTheManual(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/kafka-tools.md")
	if err != nil {
		t.Fatal(err)
	}
	_, included, _ := strings.Cut(string(page), "\n## Included tools\n")
	included, _, _ = strings.Cut(included, "\n## ")
	for _, name := range Names() {
		if !strings.Contains(included, "`"+name+"`") {
			t.Errorf("docs/reference/kafka-tools.md does not list %s", name)
		}
	}
}
