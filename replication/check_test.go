package replication

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// TestRoleChangesDuringCheck: no change of roles waits until a batch is checked, which may take long. The batch is refused
// after it, and as the client sent it, so that the new leader can take it.
func TestRoleChangesDuringCheck(t *testing.T) {
	var during func()
	clock := func() time.Time { // the first thing that the check asks for
		if f := during; f != nil {
			during = nil
			f()
		}
		return time.Now()
	}
	m, err := storage.Open(storage.Options{FS: vfs.NewMem(), Dirs: []string{"/d"}, NodeID: 1, Now: clock})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Close(t.Context()) })
	cfg := cachingConfig()
	cfg.LogAppendTime = true
	log, err := m.CreateLogIn(m.DirPaths()[0], storage.TopicPartition{Topic: "t"}, storage.TopicID{1}, cfg)
	if err != nil {
		t.Fatal(err)
	}
	p := newPartition(ledBy1(t, 1).env, "t", storage.TopicID{1}, 0, false, log, nil)
	mustAssign(t, p, 1, 1, 1, 2)
	during = func() {
		if !p.role.TryLock() {
			t.Error("a change of roles would have to wait")
			return
		}
		p.role.Unlock()
		mustAssign(t, p, 2, 2, 1, 2)
	}
	sent := batchOf(3, "value")
	records := append([]byte(nil), sent...)
	if _, err := p.Append(records, AppendOptions{Acks: 1, Version: 13, Origin: storage.Client}); !errors.Is(err, kerr.NotLeaderForPartition) {
		t.Errorf("appended by who does not lead: %v", err)
	}
	if string(records) != string(sent) {
		t.Error("the batch is not what the client sent any more")
	}
}
