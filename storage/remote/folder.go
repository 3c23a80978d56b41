package remote

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"path"
	"sync/atomic"
	"time"

	"github.com/gregor-broker/gregor/storage/vfs"
)

const (
	// incompleteDir holds the files that are being written. No object name begins with a dot.
	incompleteDir = ".incomplete"
	// incompleteAge is when such a file counts as left behind by a process that was killed.
	incompleteAge = 24 * time.Hour
	// tidyEvery is how often an upload looks for such files. They may have records that have been erased since.
	tidyEvery = 10 * time.Second
)

// Folder is a Store in a directory, such as a mounted network file system. An object is a file, and its name is its path.
// Several processes may share the directory.
type Folder struct {
	fs   vfs.FS
	root string
	// tidied is when removeLeftovers last began, or nil.
	tidied atomic.Pointer[time.Time]
}

// NewFolder returns the store in the directory root. The store never creates root: a directory that is missing may be a file
// system that is not mounted, and every call then fails with ErrNoBucket.
func NewFolder(fsys vfs.FS, root string) *Folder { return &Folder{fs: fsys, root: path.Clean(root)} }

// Put implements Store. The object is durable when Put returns.
func (f *Folder) Put(ctx context.Context, name string, content io.Reader, size int64) error {
	if err := CheckPut(name, size); err != nil {
		return err
	}
	if err := f.checkRoot(); err != nil {
		return err
	}
	aside := path.Join(f.root, incompleteDir)
	if err := f.fs.MkdirAll(aside); err != nil {
		return f.explain("put", name, err)
	}
	if last := f.tidied.Load(); (last == nil || time.Since(*last) >= tidyEvery) && f.tidied.CompareAndSwap(last, new(time.Now())) {
		f.removeLeftovers(aside)
	}
	temporary := path.Join(aside, fmt.Sprintf("%016x", rand.Uint64()))
	err := f.write(temporary, content, size)
	if err == nil {
		err = ctx.Err()
	}
	if err == nil {
		err = f.publish(temporary, name)
	}
	if err != nil {
		_ = f.fs.Remove(temporary) // removeLeftovers has another try
		return f.explain("put", name, err)
	}
	return nil
}

func (f *Folder) write(name string, content io.Reader, size int64) error {
	file, err := f.fs.Create(name)
	if err != nil {
		return err
	}
	if err = copyContent(&syncingWriter{file: file}, content, size); err == nil {
		err = file.Sync()
	}
	return errors.Join(err, file.Close())
}

// syncingWriter keeps at most bufferedMiB in the page cache. Otherwise a slow network file system would do all the work of a Put in
// the last Sync, which shows no progress.
type syncingWriter struct {
	file            vfs.File
	written, synced int64
}

func (w *syncingWriter) Write(p []byte) (int, error) {
	if w.written-w.synced >= bufferedMiB<<20 {
		if err := w.file.Sync(); err != nil {
			return 0, err
		}
		w.synced = w.written
	}
	n, err := w.file.WriteAt(p, w.written)
	w.written += int64(n)
	return n, err
}

// publish gives a complete file its name, and makes the name durable.
func (f *Folder) publish(temporary, name string) error {
	// A Delete removes directories that it leaves empty, possibly between these two calls.
	var err error
	for range 3 {
		if err = f.fs.MkdirAll(path.Join(f.root, path.Dir(name))); err == nil {
			err = f.fs.Rename(temporary, path.Join(f.root, name))
		}
		if !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	for dir := name; err == nil && dir != "."; {
		dir = path.Dir(dir)
		err = f.fs.SyncDir(path.Join(f.root, dir))
	}
	return err
}

// removeLeftovers frees the space of writes that were interrupted long ago. A failure only leaves the space in use.
func (f *Folder) removeLeftovers(dir string) {
	entries, _ := f.fs.List(dir)
	for _, entry := range entries {
		if time.Since(entry.ModTime) > incompleteAge {
			_ = f.fs.Remove(path.Join(dir, entry.Name))
		}
	}
}

// Get implements Store.
func (f *Folder) Get(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	if err := CheckGet(name, offset, length); err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	full := path.Join(f.root, name)
	info, err := f.fs.Stat(full)
	switch {
	case errors.Is(err, fs.ErrNotExist) || err == nil && info.Dir:
		if err := f.checkRoot(); err != nil {
			return nil, err
		}
		return nil, fmt.Errorf("get %s: %w", name, ErrNotFound)
	case err != nil:
		return nil, f.explain("get", name, err)
	case offset+length > info.Size:
		return nil, fmt.Errorf("get %s: %w", name, ErrShort)
	}
	file, err := f.fs.Open(full)
	if err != nil {
		return nil, f.explain("get", name, err)
	}
	defer file.Close()
	content := NewBuffer(length)
	if _, err := io.ReadFull(Download(ctx, io.NewSectionReader(file, offset, length)), content); err != nil {
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			err = ErrShort
		}
		return nil, f.explain("get", name, err)
	}
	return content, nil
}

// Delete implements Store. It also removes the directories that become empty.
func (f *Folder) Delete(ctx context.Context, name string) error {
	if err := CheckName(name); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := f.fs.Remove(path.Join(f.root, name)); errors.Is(err, fs.ErrNotExist) {
		return f.checkRoot()
	} else if err != nil {
		return f.explain("delete", name, err)
	}
	for dir := path.Dir(name); dir != "." && f.fs.Remove(path.Join(f.root, dir)) == nil; {
		dir = path.Dir(dir)
	}
	return nil
}

func (f *Folder) checkRoot() error {
	info, err := f.fs.Stat(f.root)
	if errors.Is(err, fs.ErrNotExist) || err == nil && !info.Dir {
		return fmt.Errorf("%w: create or mount the directory %q", ErrNoBucket, f.root)
	}
	return f.explain("open", f.root, err)
}

// explain adds the call, and this package's error for the failures that the operator can mend.
func (f *Folder) explain(call, name string, err error) error {
	switch {
	case err == nil:
		return nil
	case vfs.NoSpace(err):
		return fmt.Errorf("%s %s: %w: %w", call, name, ErrFull, err)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%s %s: %w: %w", call, name, ErrDenied, err)
	}
	return fmt.Errorf("%s %s: %w", call, name, err)
}
