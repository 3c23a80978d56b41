package main

import (
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"
)

func TestCgroupLimit(t *testing.T) {
	for name, tc := range map[string]struct {
		files map[string]string
		want  int64
	}{
		"version 2":           {map[string]string{"sys/fs/cgroup/memory.max": "536870912\n"}, 536870912},
		"version 2, no limit": {map[string]string{"sys/fs/cgroup/memory.max": "max\n"}, 0},
		"version 1":           {map[string]string{"sys/fs/cgroup/memory/memory.limit_in_bytes": "1073741824\n"}, 1073741824},
		"version 1, no limit": {map[string]string{"sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n"}, 0},
		"a service of systemd": {map[string]string{
			"proc/self/cgroup": "0::/system.slice/gregor.service\n", "sys/fs/cgroup/system.slice/gregor.service/memory.max": "268435456\n",
		}, 268435456},
		"the group above has less": {map[string]string{
			"proc/self/cgroup": "5:cpu:/a/b\n4:memory:/a/b\n0::/\n",
			"sys/fs/cgroup/memory/a/b/memory.limit_in_bytes": "500\n", "sys/fs/cgroup/memory/a/memory.limit_in_bytes": "400\n",
		}, 400},
		"path of another namespace": {map[string]string{"proc/self/cgroup": "0::/../../x\n", "sys/fs/cgroup/memory.max": "300\n"}, 300},
		"no control groups":         {map[string]string{"x": ""}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir()
			for file, content := range tc.files {
				path := filepath.Join(root, file)
				if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			if got := cgroupLimit(root); got != tc.want {
				t.Fatalf("got %d, want %d", got, tc.want)
			}
		})
	}
}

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
	for container, want := range map[string]int64{"max": 2048, "1000": 1000, "5000": 2048} {
		root := t.TempDir()
		files := fstest.MapFS{"proc/meminfo": {Data: []byte("MemTotal: 2 kB\n")}, "sys/fs/cgroup/memory.max": {Data: []byte(container)}}
		if err := os.CopyFS(root, files); err != nil {
			t.Fatal(err)
		}
		if got := hardMemoryLimit(root); got != want {
			t.Errorf("memory.max=%s: got %d, want %d", container, got, want)
		}
	}
}
