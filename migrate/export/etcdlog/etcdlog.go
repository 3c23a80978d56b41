// Package etcdlog recovers the metadata of a killed controller without starting etcd. etcd acknowledges a write when the write is in its
// write-ahead log, and moves it to its database up to 200 ms later. The package applies those writes to a copy of the database.
package etcdlog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/txn"
	"go.etcd.io/etcd/server/v3/lease"
	"go.etcd.io/etcd/server/v3/storage/backend"
	"go.etcd.io/etcd/server/v3/storage/datadir"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"github.com/gregor-broker/gregor/internal/filemode"
)

// End is the position of a member's last log entry.
type End struct{ Term, Index uint64 }

// Recover writes a database with all writes of the member in dir to a new file. As a newly elected leader would, it also applies the
// entries that the member does not know to be committed.
func Recover(ctx context.Context, dir, file string) (end End, err error) {
	defer func() {
		if r := recover(); r != nil { // etcd trusts its files
			err = fmt.Errorf("etcd's files are damaged: %v", r)
		}
	}()
	if err := copyDatabase(datadir.ToBackendFileName(dir), file); err != nil {
		return end, err
	}
	log := zap.NewNop()
	db := backend.NewDefaultBackend(log, file, backend.WithMmapSize(0))
	defer func() { err = errors.Join(err, db.Close()) }()
	end.Index, end.Term = schema.ReadConsistentIndex(db.ReadTx())
	entries, err := entriesAfter(dir, end)
	if err != nil {
		return end, err
	}
	leases := lease.NewLessor(log, db, nil, lease.LessorConfig{})
	defer leases.Stop()
	store := mvcc.NewStore(log, db, leases, mvcc.StoreConfig{})
	defer store.Close()
	for _, entry := range entries {
		end = End{entry.GetTerm(), entry.GetIndex()}
		if entry.GetType() != raftpb.EntryNormal {
			continue
		}
		var r etcdserverpb.InternalRaftRequest
		if err := proto.Unmarshal(entry.GetData(), &r); err != nil {
			return end, err
		}
		// These are all requests by which gregor changes keys. An error is the response that the request's client has got too.
		switch {
		case r.Txn != nil:
			_, _, _ = txn.Txn(ctx, log, r.Txn, false, store, leases, true)
		case r.LeaseGrant != nil:
			_, _ = leases.Grant(lease.LeaseID(r.LeaseGrant.ID), r.LeaseGrant.TTL)
		case r.LeaseRevoke != nil:
			_ = leases.Revoke(lease.LeaseID(r.LeaseRevoke.ID))
		}
	}
	return end, nil
}

func copyDatabase(from, to string) error {
	db, err := bbolt.Open(from, 0o600, &bbolt.Options{ReadOnly: true, Timeout: time.Second})
	if err != nil {
		return err
	}
	defer db.Close()
	return db.View(func(tx *bbolt.Tx) error { return tx.CopyFile(to, filemode.PrivateFile) })
}

func entriesAfter(dir string, applied End) ([]*raftpb.Entry, error) {
	w, err := wal.OpenForRead(zap.NewNop(), datadir.ToWALDir(dir), &walpb.Snapshot{Index: &applied.Index, Term: &applied.Term})
	if err != nil {
		return nil, err
	}
	defer w.Close()
	_, _, entries, err := w.ReadAll()
	if errors.Is(err, wal.ErrSnapshotNotFound) { // the position need not be that of a snapshot
		return entries, nil
	}
	return entries, err
}
