package migrate

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/gregor-broker/gregor/migrate/internal/transfer"
)

// locks are held on Kafka's directories, in the way in which Java locks files. They are shared ones, so that the files are opened
// for reading only; Kafka asks for exclusive ones, and so does not start.
type locks []*os.File

// errInUse says that Kafka is running.
var errInUse = errors.New("stop Kafka first")

func (l *locks) take(dir string) error {
	f, err := os.Open(filepath.Join(dir, ".lock"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil // a copy, or one that never ran
	}
	if err != nil {
		return err
	}
	*l = append(*l, f)
	switch held, err := transfer.LockShared(f); {
	case held:
		return fmt.Errorf("%s is in use: %w", dir, errInUse)
	case err != nil:
		return fmt.Errorf("lock %s: %w", f.Name(), err)
	}
	return nil
}

func (l *locks) release() error {
	var errs []error
	for _, f := range *l {
		errs = append(errs, f.Close())
	}
	*l = nil
	return errors.Join(errs...)
}
