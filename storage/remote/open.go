package remote

import (
	"fmt"
	"path/filepath"
	"runtime"
	"strings"
	"sync"

	"github.com/gregor-broker/gregor/storage/vfs"
)

// Driver opens the store of a URL. It does not use the network.
type Driver func(URL) (Store, error)

var (
	drivers   sync.Map // scheme -> Driver
	published sync.Map // name -> Store
)

// Register makes Open use driver for the URLs of a scheme. cmd/gregor registers the S3 driver, so that programs with brokertest do
// not link an S3 client.
func Register(scheme string, driver Driver) { drivers.Store(scheme, driver) }

// Publish makes store available to the nodes of this process under the URL that it returns, memory://name, until withdraw is
// called. The name follows the rules for buckets, as in "restore-test".
func Publish(name string, store Store) (url string, withdraw func()) {
	published.Store(name, store)
	return "memory://" + name, func() { published.Delete(name) }
}

// Open returns the store that a value of remote.storage.url names, with deadlines and retries for its calls. A file:// URL refers to
// fsys, or to the operating system's files if fsys is nil. Open does no I/O on the store, so a bucket that is down does not keep a
// broker from starting. The store needs no closing.
func Open(text string, fsys vfs.FS) (Store, error) {
	store, err := OpenWithoutRetries(text, fsys)
	if err != nil {
		return nil, err
	}
	return WithRetries(store), nil
}

// OpenWithoutRetries is Open for a caller that has something better to do after a failure. A call returns as soon as its context ends.
func OpenWithoutRetries(text string, fsys vfs.FS) (Store, error) {
	u, err := ParseURL(text)
	if err != nil {
		return nil, err
	}
	store, err := open(u, fsys)
	if err != nil {
		return nil, fmt.Errorf("%v: %w", u, err)
	}
	return WithDeadlines(store), nil
}

func open(u URL, fsys vfs.FS) (Store, error) {
	switch u.Scheme {
	case "file":
		root := u.Path
		if drive := strings.TrimPrefix(root, "/"); runtime.GOOS == "windows" && filepath.VolumeName(drive) != "" {
			root = drive
		}
		if fsys == nil || fsys == vfs.FS(vfs.OS{}) {
			fsys = privateFiles{root: root}
		}
		return NewFolder(fsys, root), nil
	case "memory":
		if store, found := published.Load(u.Bucket); found {
			return store.(Store), nil
		}
		return nil, fmt.Errorf("%w: memory URLs are for Go tests, which create them with remote.Publish", ErrNoBucket)
	}
	if driver, found := drivers.Load(u.Scheme); found {
		return driver.(Driver)(u)
	}
	return nil, fmt.Errorf("this program has no driver for %s:// URLs; use file://, or the gregor binary", u.Scheme)
}
