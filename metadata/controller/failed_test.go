package controller

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/memstore"
)

// lateStore holds the next transaction until its deadline, once it is armed. Like the embedded etcd, it then reports
// ErrUnavailable, and not the error of the context.
type lateStore struct {
	metadata.Store
	armed   atomic.Bool
	commits bool
}

func (s *lateStore) Txn(ctx context.Context, txn metadata.Txn) (metadata.TxnResult, error) {
	if !s.armed.Swap(false) {
		return s.Store.Txn(ctx, txn)
	}
	if s.commits {
		if _, err := s.Store.Txn(ctx, txn); err != nil {
			return metadata.TxnResult{}, err
		}
	}
	<-ctx.Done()
	return metadata.TxnResult{}, fmt.Errorf("%w: request timed out", metadata.ErrUnavailable)
}

// The failure detector logs and counts a declaration only if DeclareFailed returns a revision.
func TestDeclarationThatTimesOutIsReportedOrRepeatedAtOnce(t *testing.T) {
	for _, commits := range []bool{true, false} {
		t.Run(fmt.Sprint("commits=", commits), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store := &lateStore{Store: memstore.New(), commits: commits}
				active := start(t, Options{Store: store, NodeID: 1})
				accused := start(t, Options{Store: store.Store, NodeID: 2})
				synctest.Wait()
				store.armed.Store(true)
				began := time.Now()
				revision, err := active.DeclareFailed(t.Context(), 2, accused.Incarnation())
				if took := time.Since(began); revision == 0 || err != nil || took != firstAsideTimeout {
					t.Errorf("revision %d after %v: %v", revision, took, err)
				}
				eventually(t, active, "the declaration", func(img *metadata.Image) bool { return img.Broker(2).Failed })
			})
		})
	}
}
