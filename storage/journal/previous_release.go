package journal

import (
	"errors"
	"path"

	"github.com/gregor-broker/gregor/storage/vfs"
)

// formerFiles are the journal's files in release 0.9.0. They have the same format. STORED(0.9)
var formerFiles = [2]string{"gregor.journal.0", "gregor.journal.1"}

// Release 0.9.0 does not know today's files, and would start without their records. So while those may have records, the name of its first
// file is a directory, which that release fails to read. COMPAT(0.9)

const rollbackNote = `The journal in this log directory may have acknowledged records that gregor 0.9.0 cannot read.
This directory keeps that release from starting without them. Do not remove it.
To go back to 0.9.0, stop the broker cleanly, or run "gregor journal replay FILE" with the newer release.
`

func rollbackGuard(dir string) string { return path.Join(dir, formerFiles[0]) }

// KeepPreviousReleaseOut durably makes that directory.
func KeepPreviousReleaseOut(files vfs.FS, dir string) error {
	if err := files.MkdirAll(rollbackGuard(dir)); err != nil {
		return err
	}
	note, err := files.Create(path.Join(rollbackGuard(dir), "README"))
	if err != nil {
		return err
	}
	if err := errors.Join(vfs.WriteFull(note, []byte(rollbackNote), 0), note.Close()); err != nil {
		return err
	}
	return files.SyncDir(dir)
}

func keepsPreviousReleaseOut(files vfs.FS, dir string) bool {
	info, err := files.Stat(rollbackGuard(dir))
	return err == nil && info.Dir
}

func letPreviousReleaseIn(files vfs.FS, dir string) error {
	if !keepsPreviousReleaseOut(files, dir) {
		return nil
	}
	if err := files.RemoveAll(rollbackGuard(dir)); err != nil {
		return err
	}
	return files.SyncDir(dir)
}
