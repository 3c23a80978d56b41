package etcdembed

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"go.etcd.io/bbolt"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// TestDivergedMember: one whose database holds something else than the others' does not
// come back.
func TestDivergedMember(t *testing.T) {
	t.Run("in clear", func(t *testing.T) { divergedMember(t, false) })
	t.Run("through Dial", func(t *testing.T) { divergedMember(t, true) })
}

func divergedMember(t *testing.T, secured bool) {
	dirs, members := map[string]string{}, map[string]string{}
	listeners := map[string]net.Listener{}
	for n := range 3 {
		l, err := testutil.ListenKept()
		if err != nil {
			t.Fatal(err)
		}
		name := fmt.Sprint(n + 1)
		listeners[name], members[name], dirs[name] = l, l.Addr().String(), t.TempDir()
	}
	open := func(name string) (*Store, error) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		return Open(ctx, Options{Dir: dirs[name], Name: name, Members: members, PeerListener: listeners[name], Secured: secured, Log: zerolog.Nop()})
	}
	var stores sync.Map
	var wg sync.WaitGroup
	for name := range members {
		wg.Go(func() {
			s, err := open(name)
			if err != nil {
				t.Error(err)
				return
			}
			stores.Store(name, s)
		})
	}
	wg.Wait()
	closeStore := func(name string) {
		if s, ok := stores.LoadAndDelete(name); ok {
			if err := s.(*Store).Close(); err != nil {
				t.Error(err)
			}
		}
	}
	t.Cleanup(func() {
		for name := range members {
			closeStore(name)
		}
	})
	if t.Failed() {
		return
	}
	third, _ := stores.Load("3")
	if _, err := third.(*Store).Txn(t.Context(), metadata.Txn{Then: []metadata.Op{{Kind: metadata.OpPut, Key: "k", Value: []byte("right")}}}); err != nil {
		t.Fatal(err)
	}
	closeStore("3")

	db, err := bbolt.Open(filepath.Join(dirs["3"], "member", "snap", "db"), 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	changed := 0
	err = db.Update(func(tx *bbolt.Tx) error {
		keys := tx.Bucket([]byte("key"))
		return keys.ForEach(func(k, v []byte) error {
			if !bytes.Contains(v, []byte("right")) {
				return nil
			}
			changed++
			return keys.Put(bytes.Clone(k), bytes.Replace(v, []byte("right"), []byte("wrong"), 1))
		})
	})
	if err != nil || changed != 1 || db.Close() != nil {
		t.Fatal(changed, err)
	}
	o, err := json.Marshal(map[string]any{"Dir": dirs["3"], "Name": "3", "Members": members, "Secured": secured})
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), memberInProcess+"="+string(o))
	out, err := cmd.CombinedOutput()
	if said := string(out); err != nil || !strings.Contains(said, "inconsistency") || !strings.Contains(said, dirs["3"]) {
		t.Errorf("it came back: %v %s", err, said)
	}
}

// memberInProcess is the variable by which the test's binary opens a member instead of
// running tests. etcd leaves goroutines behind where it refuses to start.
const memberInProcess = "GREGOR_TEST_MEMBER"

func openInProcess(options string) error {
	var member struct {
		Dir, Name string
		Members   map[string]string
		Secured   bool
	}
	if err := json.Unmarshal([]byte(options), &member); err != nil {
		return err
	}
	l, err := net.Listen("tcp", member.Members[member.Name])
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	s, err := Open(ctx, Options{Dir: member.Dir, Name: member.Name, Members: member.Members, PeerListener: l, Secured: member.Secured, Log: zerolog.Nop()})
	if err != nil {
		return err
	}
	return s.Close()
}
