package remote

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/gregor-broker/gregor/internal/filemode"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// privateFiles is the operating system's file system for a Folder. Restore points have password hashes, so only the owner gets access
// to new files and directories. The group gets access too if it may write to the root: the brokers may then run as different users.
//
// Objects are opened read-only, so a restore also works from a mount that is read-only.
type privateFiles struct {
	vfs.Foreign
	root string
}

// Create implements vfs.FS for a file that does not exist.
func (p privateFiles) Create(name string) (vfs.File, error) {
	err := p.create(name, filemode.PrivateFile, 0o040, func(mode fs.FileMode) error {
		f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
		if err != nil {
			return err
		}
		return f.Close()
	})
	if err != nil {
		return nil, err
	}
	return p.OS.Open(name)
}

// MkdirAll implements vfs.FS for the directories below the root.
func (p privateFiles) MkdirAll(name string) error {
	if _, err := os.Stat(name); !errors.Is(err, fs.ErrNotExist) || filepath.Clean(name) == filepath.Clean(p.root) {
		return err
	}
	if err := p.MkdirAll(filepath.Dir(name)); err != nil {
		return err
	}
	if err := p.create(name, filemode.PrivateDir, 0o070|fs.ModeSetgid, func(mode fs.FileMode) error { return os.Mkdir(name, mode.Perm()) }); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil // another broker was faster
}

// listNames is List with only the Name and Dir of each entry. That saves a request for each file of a network file system.
func (privateFiles) listNames(dir string) ([]vfs.Info, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	infos := make([]vfs.Info, len(entries))
	for i, entry := range entries {
		infos[i] = vfs.Info{Name: entry.Name(), Dir: entry.IsDir()}
		if entry.Type()&fs.ModeSymlink != 0 {
			target, err := os.Stat(filepath.Join(dir, entry.Name()))
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return nil, err
			}
			infos[i].Dir = err == nil && target.IsDir()
		}
	}
	return infos, nil
}

// create calls with for a new file or directory. Of the group's bits, it uses those that the root has.
func (p privateFiles) create(name string, owner, group fs.FileMode, with func(fs.FileMode) error) error {
	root, err := os.Stat(p.root)
	if err != nil {
		return err
	}
	if root.Mode()&0o020 == 0 {
		return with(owner)
	}
	mode := owner | group&root.Mode()
	if err := with(mode); err != nil {
		return err
	}
	_ = os.Chmod(name, mode) // overrides the umask; some network file systems have fixed modes and refuse it
	return nil
}
