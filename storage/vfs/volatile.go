package vfs

// Volatile is a file system that never syncs, for tests. Its files survive the end of the process, but not a
// power cut.
type Volatile struct{ FS }

// Create implements FS.
func (v Volatile) Create(name string) (File, error) { return volatile(v.FS.Create(name)) }

// Open implements FS.
func (v Volatile) Open(name string) (File, error) { return volatile(v.FS.Open(name)) }

// OpenOrCreate implements FS.
func (v Volatile) OpenOrCreate(name string) (File, error) { return volatile(v.FS.OpenOrCreate(name)) }

// MakeLogDir serves the function MakeLogDir.
func (v Volatile) MakeLogDir(name string) error { return MakeLogDir(v.FS, name) }

// SyncDir implements FS.
func (Volatile) SyncDir(string) error { return nil }

type volatileFile struct{ File }

func (volatileFile) Sync() error { return nil }

func volatile(f File, err error) (File, error) {
	if err != nil {
		return nil, err
	}
	return volatileFile{f}, nil
}
