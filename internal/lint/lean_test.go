package lint

import (
	"strings"
	"testing"
)

// TestBrokertestIsLean keeps etcd, gRPC, the clouds' clients and the manual out of other people's test binaries. They take
// minutes to build at first, and a project with gRPC of its own would get our version.
func TestBrokertestIsLean(t *testing.T) {
	out := goOutput(t, "list", "-deps", "./brokertest")
	deps := strings.Fields(string(out))
	if len(deps) < 100 {
		t.Fatalf("go list found only %q", deps)
	}
	for _, dep := range deps {
		for _, heavy := range []string{"go.etcd.io", "go.uber.org/zap", "google.golang.org/grpc", "github.com/minio", "github.com/Azure", "github.com/yuin/goldmark", module + "/docs"} {
			if under(dep, heavy) {
				t.Errorf("brokertest is linked with %s", dep)
			}
		}
	}
}
