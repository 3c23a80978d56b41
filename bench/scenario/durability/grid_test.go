package durability

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/bench/machine"
)

func TestJournalChanged(t *testing.T) {
	dir := t.TempDir()
	read := func(contents [2]string) map[string][]byte {
		pages := map[string][]byte{}
		for i, name := range []string{"0", "1"} {
			path := filepath.Join(dir, name)
			os.Remove(path)
			if contents[i] != "" {
				if err := os.WriteFile(path, []byte(contents[i]), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			var err error
			if pages[path], err = firstPage(path); err != nil {
				t.Fatal(err)
			}
		}
		return pages
	}
	page := func(header string) string { return header + strings.Repeat("\x00", machine.PageBytes-len(header)) }
	for name, c := range map[string]struct {
		before, after [2]string
		want          bool
	}{
		"no journal":        {},
		"the first round":   {after: [2]string{page("a")}},
		"more rounds":       {[2]string{page("a")}, [2]string{page("a") + "rounds", page("")}, false},
		"a release begins":  {[2]string{page("a")}, [2]string{page("a"), page("b")}, true},
		"a release ends":    {[2]string{page("a"), page("b")}, [2]string{page(""), page("b")}, true},
		"a file used again": {[2]string{page("a")}, [2]string{page("c"), page("")}, true},
	} {
		if got := journalChanged(read(c.before), read(c.after)); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestBusySince(t *testing.T) {
	for name, c := range map[string]struct {
		now  threadTimes
		want bool
	}{
		"waits for the broker": {threadTimes{"a": {130, 20}, "b": {20, 30}}, false},
		"waits for a CPU":      {threadTimes{"a": {150, 45}}, true},
		"changes threads":      {threadTimes{"a": {150, 0}, "b": {45, 0}}, true},
	} {
		if got := c.now.busySince(threadTimes{"a": {100, 0}}, 100); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
