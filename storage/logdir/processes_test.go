package logdir

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/storage/vfs"
)

func TestTakeOver(t *testing.T) {
	files := vfs.NewMem()
	if err := files.MkdirAll("/d"); err != nil {
		t.Fatal(err)
	}
	var want []string
	for i := range 40 {
		got, err := TakeOver(files, "/d", strconv.Itoa(i))
		if err != nil || !slices.Equal(got, want[max(0, len(want)-keptProcesses):]) {
			t.Fatalf("%d: %v, %v, want the last of %v", i, got, err, want)
		}
		want = append(want, strconv.Itoa(i))
	}
}

func TestTakeOverKnowsOnlyTheHoldersOfTheSameLock(t *testing.T) {
	boot := fmt.Sprintf("lock=%08x", machineBoot())
	for name, tc := range map[string]struct {
		copied   bool
		from, to string // a change of the file
		want     []string
	}{
		"the same directory":  {want: []string{"first"}},
		"a copied directory":  {copied: true},
		"a cloned machine":    {from: boot, to: fmt.Sprintf("lock=%08x", ^machineBoot())},
		"a list with no lock": {from: "lock=", to: ""},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			if _, err := TakeOver(vfs.OS{}, dir, "first"); err != nil {
				t.Fatal(err)
			}
			data, err := os.ReadFile(filepath.Join(dir, processesFile))
			if err != nil {
				t.Fatal(err)
			}
			if tc.copied {
				dir = t.TempDir()
			}
			if err := os.WriteFile(filepath.Join(dir, processesFile), []byte(strings.Replace(string(data), tc.from, tc.to, 1)), 0o600); err != nil {
				t.Fatal(err)
			}
			// The second start of a copy must know no more about the original than its first.
			for _, want := range [][]string{tc.want, append(tc.want, "next")} {
				if got, err := TakeOver(vfs.OS{}, dir, "next"); err != nil || !slices.Equal(got, want) {
					t.Errorf("dead processes: %v, %v, want %v", got, err, want)
				}
			}
		})
	}
}
