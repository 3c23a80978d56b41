package format

import (
	"errors"
	"fmt"
)

// CorruptError says that a file does not hold what it should. Recovery rebuilds such a file or cuts it off; only when
// neither is possible does the error come out.
type CorruptError struct {
	File   string
	Pos    int64
	Reason string
}

func (e *CorruptError) Error() string {
	return fmt.Sprintf("corrupt %s at %d: %s", e.File, e.Pos, e.Reason)
}

func IsCorrupt(err error) bool { return err != nil && errors.As(err, new(*CorruptError)) }

// LaterFormatError says that a later release has written a file. This release would take the file for damaged, and lose what it describes.
type LaterFormatError struct {
	File string
	// Format is what the file has, such as "version=2", and Way tells the operator what to do.
	Format, Way string
}

func (e *LaterFormatError) Error() string {
	return fmt.Sprintf("%s has %s, so a later release of gregor has written it, and this release cannot use it: %s", e.File, e.Format, e.Way)
}

func IsLaterFormat(err error) bool { return errors.As(err, new(*LaterFormatError)) }
