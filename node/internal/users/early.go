package users

import (
	"encoding/json"
	"path/filepath"
	"sync"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// Early has the SCRAM credentials and the ACLs that a controller finds on its own disk. Controllers must admit each other
// before they have a quorum, and so before they can read the metadata. Its methods may be called from any goroutine.
type Early struct {
	mu    sync.Mutex
	kvs   []metadata.KV
	image *metadata.Image
}

// AddFirst adds the first users of a log directory. TakeFirst reports a file that cannot be read.
func (e *Early) AddFirst(files vfs.FS, dir string) {
	var list []firstUser
	if data, err := readFile(files, filepath.Join(dir, FirstFile)); err != nil || json.Unmarshal(data, &list) != nil {
		return
	}
	for _, u := range list {
		e.Add([]metadata.KV{{Key: u.Key, Value: u.Value, CreateRevision: 1, ModRevision: 1}})
	}
}

// Add adds credentials or ACLs in the form of the metadata store. They replace those added before.
func (e *Early) Add(kvs []metadata.KV) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.kvs, e.image = append(e.kvs, kvs...), nil
}

// Image has only what was added. That is decoded on demand, because most controllers share one user and never ask.
func (e *Early) Image() *metadata.Image {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.image == nil {
		var err error
		if e.image, err = metadata.FromKVs(e.kvs, 1); err != nil {
			e.image = metadata.Empty() // Loading the metadata reports the same error.
		}
	}
	return e.image
}
