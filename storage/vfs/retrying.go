package vfs

import (
	"os"
	"sync"
	"time"

	"github.com/gregor-broker/gregor/internal/backoff"
)

const (
	keptDescriptors = 2
	retryTimeout    = time.Minute
)

// Patient is the file system for work that must not be left half done. When the process runs out of file
// descriptors, Patient releases a descriptor that it has reserved, or waits until a descriptor is free. Do not
// use Patient for work that clients wait for, because their connections may be holding the descriptors.
type Patient struct {
	FS

	mu   sync.Mutex
	kept []*os.File
	lent int // how many of them were given up
}

// NewPatient wraps fs. Close releases the reserved descriptors.
func NewPatient(fs FS) *Patient {
	p := &Patient{FS: fs, lent: keptDescriptors}
	p.recover()
	return p
}

// Close implements io.Closer. The file system can be used afterwards.
func (p *Patient) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, f := range p.kept {
		f.Close()
	}
	p.kept, p.lent = nil, 0
	return nil
}

// MakeLogDir serves the function MakeLogDir.
func (p *Patient) MakeLogDir(name string) error { return MakeLogDir(p.FS, name) }

// lend gives up a descriptor for who asks next, which is nearly always the caller.
func (p *Patient) lend() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := len(p.kept)
	if n == 0 {
		return false
	}
	p.kept[n-1].Close()
	p.kept = p.kept[:n-1]
	p.lent++
	return true
}

// recover takes back what was given up, as far as there are descriptors.
func (p *Patient) recover() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for ; p.lent > 0; p.lent-- {
		f, err := os.Open(os.DevNull)
		if err != nil {
			return
		}
		p.kept = append(p.kept, f)
	}
}

// Insist repeats op for as long as op fails for lack of a file descriptor, so op must be safe to repeat.
func (p *Patient) Insist(op func() error) error {
	err := op()
	begun := time.Now()
	pause := backoff.Backoff{First: time.Millisecond, Longest: retryTimeout / 600}
	for ; TooManyOpen(err) && time.Since(begun) < retryTimeout; err = op() {
		if !p.lend() {
			time.Sleep(pause.Next()) //nolint:forbidigo // no event tells of a free descriptor
		}
	}
	p.recover()
	return err
}

func (p *Patient) file(open func(string) (File, error), name string) (f File, err error) {
	err = p.Insist(func() (err error) {
		f, err = open(name)
		return err
	})
	return f, err
}

// Create implements FS.
func (p *Patient) Create(name string) (File, error) { return p.file(p.FS.Create, name) }

// Open implements FS.
func (p *Patient) Open(name string) (File, error) { return p.file(p.FS.Open, name) }

// OpenOrCreate implements FS.
func (p *Patient) OpenOrCreate(name string) (File, error) { return p.file(p.FS.OpenOrCreate, name) }

// RemoveAll implements FS.
func (p *Patient) RemoveAll(name string) error {
	return p.Insist(func() error { return p.FS.RemoveAll(name) })
}

// List implements FS.
func (p *Patient) List(dir string) (infos []Info, err error) {
	err = p.Insist(func() (err error) {
		infos, err = p.FS.List(dir)
		return err
	})
	return infos, err
}

// SyncDir implements FS.
func (p *Patient) SyncDir(dir string) error {
	return p.Insist(func() error { return p.FS.SyncDir(dir) })
}
