package overlay

import (
	_ "embed" // for the files that the runtime gains
	"fmt"
	"path/filepath"
	"regexp"
)

var (
	//go:embed testdata/runtime.go.txt
	runtimeFile string
	//go:embed testdata/maps.go.txt
	mapsFile string
)

// runtimeEdits take chance and real time out of a bubble of testing/synctest. They add no lines, so stack traces still
// match the files on disk.
var runtimeEdits = []edit{
	// The seed decides hashes, the order of maps, math/rand, select, and the order of timers that fire together.
	{"runtime/rand.go", "globalRand.state.Init(*seed)", "globalRand.state.Init([32]byte{})"},
	{"runtime/rand.go", "func rand() uint64 {", "func rand() uint64 { if getg().bubble != nil { return simRand() };"},
	{"runtime/select.go", "cheaprandn(", "randn("},
	{"runtime/time.go", "t.rand = cheaprand()", "t.rand = uint32(simRand())"},
	// A select starts the timers of its channels in the order of their sort keys, so these must not be addresses.
	{"runtime/chan.go", "bubble   *synctestBubble", "bubble *synctestBubble; number uintptr"},
	{"runtime/chan.go", "c.elemsize = uint16(elem.Size_)", "c.elemsize, c.number = uint16(elem.Size_), simChannels.Add(1)"},
	{"runtime/select.go", "return uintptr(unsafe.Pointer(c))", "return c.number"},
	// The seed decides which goroutine runs next. It runs until it blocks.
	{
		"runtime/proc.go", "func runqput(pp *p, gp *g, next bool) {",
		"func runqput(pp *p, gp *g, next bool) { if simOn { next = next && gp.bubble != nil && simRand()&1 == 0 };",
	},
	{"runtime/proc.go", "func retake(now int64) uint32 {", "func retake(now int64) uint32 { if simOn { return 0 };"},
	{"runtime/proc.go", "pp.schedtick%61 == 0", "!simOn && pp.schedtick%61 == 0"},
	// The runtime's own goroutines become ready in real time. If the run queue could overflow, they would decide when it does.
	{"runtime/runtime2.go", "[256]guintptr", "[4096]guintptr"},
	{"runtime/proc.go", "batch *[256]guintptr", "batch *[4096]guintptr"},
	{"runtime/sema.go", "func internal_sync_nanotime() int64 {", "func internal_sync_nanotime() int64 { if simOn { return time_runtimeNano() };"},
	// A bubble gets a monotonic clock, and a time of day that can be set.
	{"runtime/time.go", "return sec, nsec, 0", "return sec + simSkew, nsec, bubble.now"},
	// A table whose keys all have one hash cannot be split.
	{"internal/runtime/maps/table.go", "if newCapacity <= maxTableCapacity {", "if newCapacity <= maxTableCapacity || keyedByAddress(typ) {"},
	{"internal/runtime/maps/table.go", "if capacity > maxTableCapacity {", "if capacity > maxTableCapacity && !keyedByAddress(typ) {"},
}

var hasherCall = regexp.MustCompile(`([\w.]+)\.Hasher\(`)

// SeedRuntime makes the runtime of the Go installation at goroot repeatable.
func (o Overlay) SeedRuntime(goroot string) error {
	src := filepath.Join(goroot, "src")
	for _, e := range runtimeEdits {
		if _, err := o.apply(src, e); err != nil {
			return fmt.Errorf("the simulator does not fit this release of Go; use the one in go.mod, or adapt runtimeEdits: %w", err)
		}
	}
	sources, err := o.sources(src, "internal/runtime/maps/*.go")
	if err != nil {
		return err
	}
	for name, text := range sources {
		o[name] = hasherCall.ReplaceAllString(text, "hasherOf($1)(")
	}
	o[filepath.Join(src, "runtime/zz_simulation.go")] = runtimeFile
	o[filepath.Join(src, "internal/runtime/maps/zz_simulation.go")] = mapsFile
	return nil
}
