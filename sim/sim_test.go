package main

import (
	"archive/tar"
	"bytes"
	"errors"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/sim/internal/overlay"
)

// TestOverlayFits fails when the code has moved away from a planted fault. It leaves Go's runtime to the simulator's
// own build, so that the tests pass with every release of Go.
func TestOverlayFits(t *testing.T) {
	env, err := readGoEnv(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	files := overlay.Overlay{}
	if err := errors.Join(files.Shorten(filepath.Dir(env.GOMOD)), files.Plant(filepath.Dir(env.GOMOD))); err != nil {
		t.Fatal(err)
	}
	for name, text := range files {
		if _, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution); err != nil {
			t.Error(err)
		}
	}
	for _, f := range overlay.All() {
		if pkg, test, ok := f.UnitTest(); ok {
			names, _ := filepath.Glob(filepath.Join("..", pkg, "*_test.go"))
			if !slices.ContainsFunc(names, func(name string) bool {
				source, err := os.ReadFile(name)
				return err == nil && bytes.Contains(source, []byte("func "+test+"("))
			}) {
				t.Errorf("%s has no %s, which is to find the planted fault %s", pkg, test, f.Name)
			}
		}
	}
	if (overlay.Overlay{}).Plant(t.TempDir()) == nil {
		t.Error("faults were planted in an empty directory")
	}
}

func TestOutcome(t *testing.T) {
	for _, tc := range []struct {
		trace     string
		exit      error
		simulated time.Duration
		finding   string
	}{
		{"settled\noutcome 5000000000 7 \"\"\n", nil, 5 * time.Second, ""},
		{"outcome 1 7 \"P2 duplicate\"\n", nil, 1, "P2 duplicate"},
		{"settling\npanic: oh\n\ngoroutine 1\n", errors.New("status 2"), 0, "crash (status 2) panic: oh"},
		{"", nil, 0, "crash (<nil>) "},
	} {
		if simulated, finding := outcome([]byte(tc.trace), tc.exit); simulated != tc.simulated || finding != tc.finding {
			t.Errorf("%q: got %v and %q", tc.trace, simulated, finding)
		}
	}
}

func TestOnlyItsSymptomFindsAFault(t *testing.T) {
	for _, f := range overlay.All() {
		for _, finding := range []string{"fatal answer: group-0-0 got INCONSISTENT_GROUP_PROTOCOL to JoinGroup v7", "crash (signal: killed) "} {
			if f.Explains(finding) {
				t.Errorf("%s counts as found by %q", f.Name, finding)
			}
		}
	}
	chosen, err := chooseFaults("producers-expire-by-timestamp")
	if err != nil || !chosen[0].Explains("P2 duplicate: record 33 at offset 33 is also at offset 34") {
		t.Errorf("a duplicate does not show that a producer was forgotten (%v)", err)
	}
}

func TestUnknownFaultIsRefused(t *testing.T) {
	if _, err := chooseFaults(overlay.Faults[0].Name + ",typo"); err == nil || !strings.Contains(err.Error(), `"typo"`) {
		t.Fatalf("got %v", err)
	}
}

func TestFormerReleaseGetsItsOwnImportPaths(t *testing.T) {
	const module = `"github.com/gregor-broker/gregor/`
	archive := func(names ...string) *bytes.Buffer {
		text := "package x\n\nimport (\n\tm " + module + "metadata\"\n\t" + module + "storage/vfs\"\n)\n"
		var b bytes.Buffer
		w := tar.NewWriter(&b)
		for _, name := range names {
			err := w.WriteHeader(&tar.Header{Name: name, Size: int64(len(text))})
			_, unwritten := w.Write([]byte(text))
			if err := errors.Join(err, unwritten, w.Flush()); err != nil {
				t.Fatal(err)
			}
		}
		return &b
	}
	files := overlay.Overlay{}
	if err := files.AddFormer("m", archive("node/network.go", "node/node_test.go", "go.mod")); err != nil {
		t.Fatal(err)
	}
	got := files[filepath.FromSlash("m/sim/internal/former/node/network.go")]
	if !strings.Contains(got, "m "+module+`sim/internal/former/metadata"`) || !strings.Contains(got, module+`storage/vfs"`) || len(files) != 3 {
		t.Errorf("%d files, with those of the player and of the disks; the node's is:\n%s", len(files), got)
	}
	if err := (overlay.Overlay{}).AddFormer("m", archive("node/node.go")); err == nil || !strings.Contains(err.Error(), "too old") {
		t.Errorf("a release without seams: %v", err)
	}
}

func TestBadFlagsAreRejectedBeforeTheBuild(t *testing.T) {
	good := options{workers: 1, budget: time.Second, length: time.Second}
	for wanted, change := range map[string]func(*options){
		`"group" is none of replication`: func(o *options) { o.focus = "group" },
		"must be positive":               func(o *options) { o.length = -1 },
		"exclude each other":             func(o *options) { o.focus, o.follow = "groups", true },
	} {
		o := good
		if change(&o); o.check() == nil || !strings.Contains(o.check().Error(), wanted) {
			t.Errorf("got %v, want %s", o.check(), wanted)
		}
	}
	source, err := os.ReadFile("internal/play/focus.go")
	if err = errors.Join(err, good.check()); err != nil {
		t.Fatal(err)
	}
	if names := regexp.MustCompile(`name: +"(`+strings.Join(focuses, "|")+`)"`).FindAll(source, -1); len(names) != bytes.Count(source, []byte("= &focus{")) {
		t.Errorf("internal/play/focus.go has other focuses than %v", focuses)
	}
}

func TestFirstDifferenceOfTwoTraces(t *testing.T) {
	const trace = "00:00:01.000 settled\n1 @ 0x4711\noutcome 1 7 \"\"\n"
	for other, wanted := range map[string]string{
		strings.Replace(trace, "0x4711", "0x815", 1): "",
		strings.Replace(trace, " 7 ", " 8 ", 1):      `"outcome 1 7 \"\"", and then "outcome 1 8 \"\""`,
		"00:00:01.000 settled\n":                     `"outcome 1 7 \"\"", and then ""`,
	} {
		if got := firstDifference([]byte(trace), []byte(other)); got != wanted {
			t.Errorf("got %s, want %s", got, wanted)
		}
	}
}
