package storage

import (
	"context"
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

func TestLaterVersionEndsTheStartBeforeAnyWrite(t *testing.T) {
	const file = "/b/" + format.MetaPropertiesFile
	for text, later := range map[string]bool{
		"node.id=1\nversion=2\n":  true,
		"node.id=1\nversion=10\n": true,
		"version=2\n":             true, // a later release may name its node in another way
		"node.id=1\nversion=1\n":  false,
		"node.id=1\nversion=0\n":  false,
		"node.id=1\n":             false,
		"node.id=1\nversion=x\n":  false, // damage, which is mended
		"node.id=1\nversion=-2\n": false,
	} {
		mem := vfs.NewMem()
		if err := errors.Join(mem.MkdirAll("/b"), vfs.WriteFileAtomic(mem, file, []byte(text))); err != nil {
			t.Fatal(err)
		}
		var changes []vfs.Op
		disk := vfs.NewFaulty(mem, func(op vfs.Op) *vfs.Fault {
			switch op.Kind {
			case vfs.OpOpen, vfs.OpRead, vfs.OpSize, vfs.OpStat, vfs.OpList:
			default:
				changes = append(changes, op)
			}
			return nil
		})
		m, err := openStopped(Options{FS: disk, Dirs: []string{"/a", "/b"}, Mend: []string{"/b"}, NodeID: 1})
		if err == nil {
			err = errors.Join(m.DirErr("/b"), m.Close(context.Background()))
		}
		switch {
		case !later && err != nil:
			t.Errorf("%q: %v", text, err)
		case later && (!format.IsLaterFormat(err) || !strings.HasPrefix(err.Error(), file+" has version=")):
			t.Errorf("%q: the start ends with %v", text, err)
		case later && len(changes) > 0:
			t.Errorf("%q: the start has changed files: %v", text, changes)
		}
	}
}

func TestLaterVersionEndsTheStartAfterAFailedRead(t *testing.T) {
	mem := vfs.NewMem()
	if err := errors.Join(mem.MkdirAll("/b"), vfs.WriteFileAtomic(mem, "/b/"+format.MetaPropertiesFile, []byte("version=2\n"))); err != nil {
		t.Fatal(err)
	}
	disk := vfs.NewFaulty(mem, vfs.FailNth(0, vfs.Fault{Err: syscall.EIO}, vfs.OpRead))
	if _, err := openStopped(Options{FS: disk, Dirs: []string{"/a", "/b"}, NodeID: 1}); !format.IsLaterFormat(err) {
		t.Errorf("the start ends with %v", err)
	}
}
