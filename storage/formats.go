package storage

import (
	"errors"
	"fmt"

	"github.com/gregor-broker/gregor/storage/vfs"
)

// LaterFormatError says that a later release has written a file. This release would take the file for damaged, and lose what it describes.
type LaterFormatError struct {
	File string
	// Format is what the file has, such as "version=2", and Way tells the operator what to do.
	Format, Way string
}

func (e *LaterFormatError) Error() string {
	return fmt.Sprintf("%s has %s, so a later release of gregor has written it, and this release cannot use it: %s", e.File, e.Format, e.Way)
}

// CheckFormats returns a *LaterFormatError if any of the directories has a file in a later format. It writes nothing and takes no lock,
// so call it before the first write to any directory of the node. A file that is missing, damaged or unreadable is left to Open.
func CheckFormats(files vfs.FS, dirs ...string) error {
	for _, dir := range dirs {
		if _, _, err := readProperties(files, dir); isLaterFormat(err) {
			return err
		}
		if err := checkFormatIn(files, dir); err != nil {
			return err
		}
	}
	return nil
}

func isLaterFormat(err error) bool { return errors.As(err, new(*LaterFormatError)) }
