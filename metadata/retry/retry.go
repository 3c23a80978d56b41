// Package retry repeats reads and writes of the metadata store while the store is unavailable.
package retry

import (
	"context"
	"errors"
	"time"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/metadata"
)

// electionPause is the time between two attempts.
const electionPause = 100 * time.Millisecond

// untilAvailable repeats a call while the store's members elect a leader, as they do when nodes start.
func untilAvailable(ctx context.Context, call func() error) error {
	for {
		err := call()
		if !errors.Is(err, metadata.ErrUnavailable) && !errors.Is(err, metadata.ErrCompacted) {
			return err
		}
		if ended := backoff.Sleep(ctx, electionPause); ended != nil {
			return errors.Join(err, ended)
		}
	}
}

// List reads the keys with a prefix.
func List(ctx context.Context, store metadata.Store, prefix string) (kvs []metadata.KV, revision int64, err error) {
	err = untilAvailable(ctx, func() (err error) {
		kvs, revision, err = store.Get(ctx, prefix)
		return err
	})
	return kvs, revision, err
}

// LoadImage reads all metadata.
func LoadImage(ctx context.Context, store metadata.Store) (*metadata.Image, error) {
	kvs, revision, err := List(ctx, store, "")
	if err != nil {
		return nil, err
	}
	return metadata.FromKVs(kvs, revision)
}

// Commit commits transactions that may be repeated, up to the first whose compares fail.
func Commit(ctx context.Context, store metadata.Store, txns ...metadata.Txn) (all bool, err error) {
	for _, txn := range txns {
		var result metadata.TxnResult
		err := untilAvailable(ctx, func() (err error) {
			result, err = store.Txn(ctx, txn)
			return err
		})
		if err != nil || !result.Succeeded {
			return false, err
		}
	}
	return true, nil
}
