// Package transfer has what gregor import and gregor export share: both build new directories beside those of a stopped node,
// link or copy files into them, and describe the result. It starts no goroutine.
package transfer

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/gregor-broker/gregor/internal/filemode"
)

// Copier copies files, one after the other.
type Copier struct {
	// Progress receives the number of bytes that all calls have copied.
	Progress func(copied int64)
	copied   int64
}

// copyStep is how much is copied between two looks whether to go on.
const copyStep = 64 << 20

// Copy creates a file with the content and the modification time of another file.
func (c *Copier) Copy(ctx context.Context, source, target string) error {
	from, err := os.Open(source)
	if err != nil {
		return err
	}
	defer from.Close()
	info, err := from.Stat()
	if err != nil {
		return err
	}
	to, err := os.OpenFile(target, os.O_WRONLY|os.O_CREATE|os.O_EXCL, filemode.OfCopy(info.Mode()))
	if err != nil {
		return err
	}
	for done := false; !done && err == nil; {
		var n int64
		n, err = io.CopyN(to, from, copyStep)
		if errors.Is(err, io.EOF) {
			done, err = true, nil
		}
		c.copied += n
		c.Progress(c.copied)
		if err == nil {
			err = ctx.Err()
		}
	}
	if err = errors.Join(err, to.Close()); err != nil {
		return err
	}
	// How old a segment is counts for when the next one begins.
	return os.Chtimes(target, info.ModTime(), info.ModTime())
}

// Own gives a directory with its content to the owner of another directory, if the process runs as root. Hard links keep their owner.
func Own(dir, like string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	err := filepath.WalkDir(dir, func(path string, e os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := e.Info()
		if err != nil || linked(info) && !e.IsDir() {
			return err
		}
		return ownAs(path, like)
	})
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}
