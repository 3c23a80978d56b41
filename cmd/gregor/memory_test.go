package main

import (
	"os"
	"path/filepath"
	"runtime/debug"
	"testing"
)

func TestMachineMemory(t *testing.T) {
	root := t.TempDir()
	if got := machineMemory(root); got != 0 {
		t.Errorf("%d bytes of an unknown machine", got)
	}
	if err := os.Mkdir(filepath.Join(root, "proc"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(root, "proc/meminfo"), []byte("MemFree: 1 kB\nMemTotal:       24683520 kB\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if got := machineMemory(root); got != 24683520<<10 {
		t.Errorf("got %d", got)
	}
}

func TestHardMemoryLimitIgnoresTheTarget(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "100")
	for container, want := range map[int64]int64{0: 2048, 1000: 1000, 5000: 2048} {
		if got := hardMemoryLimit(container, 2048); got != want {
			t.Errorf("a container of %d bytes: got %d, want %d", container, got, want)
		}
	}
}

func TestCollectorStaysBelowTheContainersLimit(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "")
	before := debug.SetMemoryLimit(-1)
	defer debug.SetMemoryLimit(before)
	if got := limitMemory(0, 64<<30); got != (memoryLimits{process: 64 << 30}) || debug.SetMemoryLimit(-1) != before {
		t.Errorf("without a container: %+v", got)
	}
	if got := limitMemory(10<<30, 64<<30); got != (memoryLimits{process: 10 << 30, collector: 9 << 30}) || debug.SetMemoryLimit(-1) != 9<<30 {
		t.Errorf("in a container of 10 GiB: %+v", got)
	}
}
