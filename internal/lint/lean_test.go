package lint

import (
	"os/exec"
	"strings"
	"testing"
)

// TestBrokertestIsLean keeps etcd, gRPC and the clouds' clients out of other people's test binaries. They take
// minutes to build at first, and a project with gRPC of its own would get our version.
func TestBrokertestIsLean(t *testing.T) {
	cmd := exec.Command("go", "list", "-deps", "./brokertest")
	cmd.Dir = root(t)
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	deps := strings.Fields(string(out))
	if len(deps) < 100 {
		t.Fatalf("go list found only %q", deps)
	}
	for _, dep := range deps {
		for _, heavy := range append([]string{minio, azure}, etcd...) {
			if under(dep, heavy) {
				t.Errorf("brokertest is linked with %s", dep)
			}
		}
	}
}
