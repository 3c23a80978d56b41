package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/storage/logdir"
	"github.com/gregor-broker/gregor/storage/vfs"
)

const (
	clusterA = "4L6g3nShT-eMCtK--X86sw"
	clusterB = "5L6g3nShT-eMCtK--X86sw"
)

func TestFormat(t *testing.T) {
	t.Parallel()
	one, two := filepath.Join(t.TempDir(), "a", "b"), t.TempDir()
	v := values(t, "log.dirs="+one, "node.id=3")
	done, err := Format(vfs.OS{}, v, clusterA, false)
	if err != nil || len(done) != 1 || done[0].Already {
		t.Fatalf("got %+v, %v", done, err)
	}
	id, err := logdir.ReadIdentity(vfs.OS{}, one)
	if err != nil || id != (logdir.Identity{ClusterID: clusterA, NodeID: 3}) {
		t.Fatalf("got %+v, %v", id, err)
	}

	both := values(t, "log.dirs="+one+","+two, "node.id=3")
	refuse := func(want, cluster string, ignore bool, lines ...string) {
		t.Helper()
		_, err := Format(vfs.OS{}, values(t, append([]string{"log.dirs=" + two + "," + one}, lines...)...), cluster, ignore)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("got %v, want %q", err, want)
		}
		if _, err := os.Stat(filepath.Join(two, "meta.properties")); err == nil {
			t.Fatal("a directory was formatted all the same")
		}
	}
	refuse("already formatted", clusterA, false, "node.id=3")
	refuse("belongs to cluster "+clusterA, clusterB, true, "node.id=3")
	refuse("belongs to node 3", clusterA, true, "node.id=4")
	for _, id := range []string{"", "..", "a/b", `a\b`, "a\nb", " a", "\xff", strings.Repeat("a", maxClusterID+1)} {
		refuse("not safe as the name of a folder", id, true, "node.id=3")
	}

	done, err = Format(vfs.OS{}, both, clusterA, true)
	if err != nil || len(done) != 2 || !done[0].Already || done[1].Already {
		t.Fatalf("got %+v, %v", done, err)
	}
}
