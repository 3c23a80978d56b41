package etcdembed

import (
	"os"
	"runtime"
	"testing"

	"github.com/gregor-broker/gregor/metadata/etcd"
)

func TestOnlyTheDirectoryThatHasRunIsTheOriginal(t *testing.T) {
	o, copied := &Options{Dir: t.TempDir(), Name: "1", Members: map[string]string{"1": "old:1"}}, &Options{Dir: t.TempDir(), Name: "1"}
	storedAt := func(address string) database {
		return database{members: []remoteMember{{Name: "1", PeerURLs: []string{"http://" + address}}}}
	}
	if err := os.Mkdir(etcd.MemberDir(o.Dir), 0o700); err != nil {
		t.Fatal(err)
	}
	noteLocation(o)
	if err := os.CopyFS(copied.Dir, os.DirFS(o.Dir)); err != nil {
		t.Fatal(err)
	}
	if got := isOriginal(o, storedAt("old:1")); got != (runtime.GOOS == "linux") {
		t.Errorf("the same directory is the original: %v", got)
	}
	if isOriginal(copied, storedAt("old:1")) {
		t.Error("a copy is the original")
	}
	if isOriginal(o, storedAt("production:1")) {
		t.Error("another cluster's database in the same directory is the original")
	}
	renamed := &Options{Dir: t.TempDir(), Name: "1"}
	if err := os.Rename(etcd.MemberDir(o.Dir), etcd.MemberDir(renamed.Dir)); err != nil {
		t.Fatal(err)
	}
	if isOriginal(renamed, storedAt("old:1")) {
		t.Error("a directory that was moved out of the way is the original")
	}
}
