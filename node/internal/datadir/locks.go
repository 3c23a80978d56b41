package datadir

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/storage/logdir"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// Claim locks the directories that other processes may know, before a port is bound.
// Those that are new get their locks when they are made.
func (d *Directories) Claim(files vfs.FS, logs []string) error {
	d.locks = map[string]io.Closer{}
	take := func(files vfs.FS, dir string) error {
		lock, err := logdir.Claim(files, dir)
		if err != nil {
			d.Release()
			return InUse(err)
		}
		if lock != nil {
			d.locks[dir] = lock
		}
		return nil
	}
	for _, dir := range logs {
		if err := take(files, dir); err != nil {
			return err
		}
	}
	if d.Metadata == "" || d.within {
		return nil
	}
	return take(vfs.OS{}, d.Metadata)
}

// ClaimMetadata makes the directory of the metadata and locks it, once it is clear that
// this node keeps metadata in it.
func (d *Directories) ClaimMetadata() error {
	if d.within || d.locks[d.Metadata] != nil {
		return nil
	}
	lock, err := logdir.Lock(vfs.OS{}, d.Metadata)
	if err != nil {
		return InUse(err)
	}
	d.locks[d.Metadata] = lock
	return nil
}

// HandOver gives the locks of the log directories to who opens these.
func (d *Directories) HandOver(logs []string) map[string]io.Closer {
	locks := map[string]io.Closer{}
	for _, dir := range logs {
		if lock := d.locks[dir]; lock != nil {
			locks[dir] = lock
			delete(d.locks, dir)
		}
	}
	return locks
}

// Release releases the locks that no other part of the node has taken over.
func (d *Directories) Release() {
	for dir, lock := range d.locks {
		_ = lock.Close()
		delete(d.locks, dir)
	}
}

// InUse says which process has a directory, if that is what an error is about.
func InUse(err error) error {
	var by *vfs.LockedError
	if !errors.As(err, &by) {
		return err
	}
	who := "another process"
	host, _ := os.Hostname()
	switch {
	case by.Process == 0:
	case by.Host != host:
		who = fmt.Sprintf("process %d on %s", by.Process, by.Host)
	case by.Process == os.Getpid():
		who = "this process already"
	default:
		who = fmt.Sprintf("process %d", by.Process)
	}
	return &Error{Dir: filepath.Dir(by.Name), Cause: "is in use by " + who, Way: "stop that one, or name another directory", Err: err}
}

// OfMember returns directories that are enough to lock the metadata's directory. Nothing is judged.
func OfMember(v *config.Values) *Directories {
	d := &Directories{Metadata: EtcdDir(v), locks: map[string]io.Closer{}}
	d.within = slices.ContainsFunc(v.LogDirs(), func(dir string) bool { return filepath.Clean(dir) == filepath.Clean(d.Metadata) })
	return d
}
