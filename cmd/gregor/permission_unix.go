//go:build unix

package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// permissionHint names the two users behind a "permission denied". In a container neither is obvious.
func permissionHint(err error) string {
	var denied *fs.PathError
	if !errors.As(err, &denied) || !errors.Is(denied, fs.ErrPermission) {
		return ""
	}
	path := denied.Path
	if denied.Op == "remove" || denied.Op == "unlinkat" { // that needs write permission on the directory, whoever owns the file
		path = filepath.Dir(path)
	}
	info, err := os.Stat(path)
	for err != nil && path != filepath.Dir(path) {
		path = filepath.Dir(path)
		info, err = os.Stat(path)
	}
	if err != nil {
		return ""
	}
	st, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return ""
	}
	return fmt.Sprintf("; gregor runs as user %d, and %s belongs to user %d with mode %03o: change its owner or mode, or run gregor as another user (in a container: --user)",
		os.Geteuid(), path, st.Uid, info.Mode().Perm())
}

// ownerWarning is for a command that has written files for the node of a directory. That node cannot open the files of another user.
func ownerWarning(dir string) string {
	info, err := os.Stat(dir)
	if err != nil {
		return ""
	}
	st, ok := info.Sys().(*syscall.Stat_t)
	if !ok || os.Geteuid() != 0 || st.Uid == 0 {
		return ""
	}
	return fmt.Sprintf("this command ran as root, but the owner of %s is user %d. Before you start the node as that user, give it the new files with chown -R", dir, st.Uid)
}
