package logdir

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"path"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// Dir is a log directory, as the files see it that stay open in it.
type Dir struct {
	Path string
	// FS waits for a free descriptor, and is for what must not be left half done.
	FS vfs.FS
	// Err is not nil once the directory is offline.
	Err func() error
	// Fail takes the directory offline unless an error is a lack of space or of descriptors, and returns the error that clients get.
	Fail func(error) error
}

// ErrClosed rejects work that comes after a shutdown has begun.
var ErrClosed = protocol.Errorf(kerr.KafkaStorageError, "storage is closed")

// Make makes a log directory and its parents, so that they survive a power cut. That precedes the first write of
// meta.properties, so a formatted directory needs nothing.
func Make(fsys vfs.FS, dir string) error {
	if _, err := fsys.Stat(path.Join(dir, format.MetaPropertiesFile)); err == nil {
		return nil
	}
	var made []string
	for d := path.Clean(dir); ; d = path.Dir(d) {
		_, err := fsys.Stat(d)
		if err == nil {
			break
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		made = append(made, d)
		if d == path.Dir(d) {
			break
		}
	}
	if len(made) == 0 {
		// Whoever made the directory may not have synced its parent. That may be another file system, which cannot be synced.
		_ = fsys.SyncDir(path.Dir(path.Clean(dir)))
		return nil
	}
	if err := vfs.MakeLogDir(fsys, dir); err != nil {
		return err
	}
	for _, d := range made {
		// A sync needs the permission to read the parent, and making a directory does not.
		if err := fsys.SyncDir(path.Dir(d)); err != nil && !errors.Is(err, fs.ErrPermission) {
			return err
		}
	}
	return nil
}

func NewID() (id format.TopicID, err error) {
	if _, err := rand.Read(id[:]); err != nil {
		return id, err
	}
	id[6], id[8] = id[6]&0x0f|0x40, id[8]&0x3f|0x80 // a random UUID
	return id, nil
}
