package remote

import (
	"context"
	"errors"
)

// Space describes the file system of a store, in bytes.
type Space struct{ Total, Free int64 }

// SpaceOf returns the space of a file:// store. Other stores cannot tell, and return errors.ErrUnsupported. Like any call, it may
// wait for a network file system that hangs.
func SpaceOf(ctx context.Context, store Store) (Space, error) {
	switch s := store.(type) {
	case retries:
		return SpaceOf(ctx, s.store)
	case *deadlines:
		return within(ctx, s.others, "measure", "the free space", callTime, func(ctx context.Context, _ *watchdog) (Space, error) {
			return SpaceOf(ctx, s.store)
		})
	case *Folder:
		if err := s.checkRoot(); err != nil {
			return Space{}, err
		}
		total, free, err := s.fs.Usage(s.root)
		return Space{Total: total, Free: free}, s.explain("measure", s.root, err)
	}
	return Space{}, errors.ErrUnsupported
}
