package migrate

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/gregor-broker/gregor/migrate/internal/transfer"
)

// checkPermissions returns the reason why this user cannot import the files, before anything is written. The user needs
// write permission for each file that gets a hard link. Linux demands that, because the link would outlive the permissions.
func (p *Plan) checkPermissions() error {
	for _, m := range p.Moves {
		if m.Logs == nil && !p.controls() {
			continue
		}
		if above := transfer.Existing(m.To); !transfer.MayWrite(above) {
			return fmt.Errorf("%s cannot be made: %w", m.To, &fs.PathError{Op: "write", Path: above, Err: fs.ErrPermission})
		}
		if m.Logs == nil {
			continue
		}
		for _, l := range m.Logs.Logs {
			for _, f := range l.Files {
				name := filepath.Join(m.From, l.String(), f.Name)
				switch {
				case !transfer.MayRead(name):
					return &fs.PathError{Op: "read", Path: name, Err: fs.ErrPermission}
				case f.Sealed && m.links && !transfer.MayLink(name):
					return &fs.PathError{Op: "link", Path: name, Err: fs.ErrPermission}
				}
			}
		}
	}
	return nil
}

// explain tells what to do about files that this user may not use.
func explain(err error) error {
	if !errors.Is(err, fs.ErrPermission) {
		return err
	}
	return fmt.Errorf("%w. Run gregor import as the user to whom Kafka's files belong", err)
}
