//go:build !linux

package etcdembed

import "errors"

func allocate(string, int64) error { return errors.ErrUnsupported }
