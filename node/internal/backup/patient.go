package backup

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/storage/remote"
)

const (
	firstReadPause   = 100 * time.Millisecond
	longestReadPause = 10 * time.Second
)

// patientStore repeats reads while the bucket is unavailable, so that work of hours does not fail because of one request.
type patientStore struct {
	remote.Store
	log    zerolog.Logger
	loaded atomic.Int64
}

func (s *patientStore) Get(ctx context.Context, name string, offset, length int64) (data []byte, err error) {
	err = s.insist(ctx, func() error {
		data, err = s.Store.Get(ctx, name, offset, length)
		return err
	})
	s.loaded.Add(int64(len(data)))
	return data, err
}

func (s *patientStore) List(ctx context.Context, prefix, after string, limit int) (objects []remote.Object, err error) {
	err = s.insist(ctx, func() error {
		objects, err = s.Store.List(ctx, prefix, after, limit)
		return err
	})
	return objects, err
}

func (s *patientStore) insist(ctx context.Context, call func() error) error {
	pause := backoff.Backoff{First: firstReadPause, Longest: longestReadPause}
	for {
		err := call()
		if !errors.Is(err, remote.ErrUnavailable) {
			return err
		}
		s.log.Warn().Err(err).Msg("waiting for the bucket")
		if err := pause.Wait(ctx); err != nil {
			return err
		}
	}
}
