package tier

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
)

// Bucket tells whether a store is the bucket of this cluster. A network file system that is not mounted looks like an empty
// directory, and a mistyped URL like an empty bucket. Records that were copied there would then be deleted from the disks.
type Bucket struct {
	store remote.Store
	image func() *metadata.Image
	// found says that the last search has found the id object, and lacksID that the store's last response was that it has none.
	found, lacksID atomic.Bool
}

// NewBucket does no I/O.
func NewBucket(store remote.Store, image func() *metadata.Image) *Bucket {
	return &Bucket{store: store, image: image}
}

// ErrWrongBucket says that the store lacks the id object although the cluster has written to its bucket.
var ErrWrongBucket = errors.New("this is not the bucket that the cluster has written to")

// Check verifies the id object, and writes it if the cluster has never used a bucket. Call it before writing to the store.
func (b *Bucket) Check(ctx context.Context) error {
	err, img := b.findID(ctx), b.image()
	if !errors.Is(err, ErrWrongBucket) || hasWritten(img) || img.BucketReadOnly() {
		return err
	}
	return b.Mark(ctx)
}

var errOutdatedBucket = errors.New("the bucket lacks the newest restore point, so it may be an unfinished copy")

// CheckNewestPoint returns an error unless a store has the cluster's newest restore point. Call it before you take a missing object for
// lost, because an unfinished copy of the bucket has the id object too. object.IsLost never holds for the error.
func CheckNewestPoint(ctx context.Context, store object.Getter, img *metadata.Image) error {
	s := img.Backup()
	if s.Newest == "" || s.TakeOver || s.Foreign() { // a take-over accepts the bucket as it is, and another cluster lets the restore point expire
		return nil
	}
	_, err := store.Get(ctx, object.Points(img.ClusterID)+s.Newest, 0, 1)
	switch {
	case errors.Is(err, remote.ErrNotFound):
		return fmt.Errorf("%w: copy the missing objects (points/ last), or run gregor tier take-over if they are lost", errOutdatedBucket)
	case err == nil, remote.OfOneObject(err):
		return nil
	case object.IsLost(err): // the response was cut off
		return remote.ErrUnavailable
	}
	return err
}

// provesLoss returns nil if an object that the store lacks is lost.
func (b *Bucket) provesLoss(ctx context.Context) error {
	if err := b.Check(ctx); err != nil {
		return err
	}
	return CheckNewestPoint(ctx, b.store, b.image())
}

// Mark writes the id object. If the cluster has used another bucket, only an operator may ask for that.
func (b *Bucket) Mark(ctx context.Context) error {
	cluster := b.image().ClusterID
	content := cluster + "\n"
	if err := b.store.Put(ctx, object.IDName(cluster), remote.Bytes([]byte(content)), int64(len(content))); err != nil {
		return err
	}
	return b.findID(ctx)
}

func (b *Bucket) findID(ctx context.Context) error {
	name := object.IDName(b.image().ClusterID)
	_, err := b.store.Get(ctx, name, 0, 1)
	b.found.Store(err == nil)
	if err == nil || errors.Is(err, remote.ErrNotFound) || errors.Is(err, remote.ErrNoBucket) {
		b.lacksID.Store(err != nil)
	}
	if errors.Is(err, remote.ErrNotFound) {
		return fmt.Errorf("%w: it has no object %s; check remote.storage.url, and that the file system is mounted; "+
			"if the bucket is lost, run gregor tier take-over --new-bucket", ErrWrongBucket, name)
	}
	return err
}

// checkUnlessFound saves the request while the bucket works.
func (b *Bucket) checkUnlessFound(ctx context.Context) error {
	if b.found.Load() {
		return nil
	}
	return b.Check(ctx)
}

func hasWritten(img *metadata.Image) bool {
	if img.Backup().Newest != "" {
		return true
	}
	for _, key := range img.Tiers() {
		if hasObjects(key) {
			return true
		}
	}
	return false
}
