package backup

import (
	"context"
	"hash/crc32"

	"golang.org/x/sync/semaphore"

	"github.com/gregor-broker/gregor/internal/overlap"
	"github.com/gregor-broker/gregor/metadata"
)

const (
	// A store limits each connection, but hardly their sum. So the bundles in flight get a part of the memory limit, up to mostUploads.
	uploadMemoryPart = 32
	mostUploads      = 16
)

// bundleWriter writes the bundles of one broker for one restore point. It fills the next bundle while it stores the previous ones.
type bundleWriter struct {
	put     putBundle
	uploads *overlap.Window[bundleUpload]
	// next is the bundle that is being filled.
	next    Bundle
	runs    []run
	batches []byte
	// spare is the buffer of a bundle that is stored.
	spare []byte
	// written has only bundles that are stored, as are all before them.
	written []Bundle
}

// putBundle stores a bundle. Several calls run at once.
type putBundle func(ctx context.Context, b Bundle, index, batches []byte) error

type bundleUpload struct {
	Bundle
	batches []byte
	err     error
}

// newBundleWriter returns a writer that the caller must close.
func newBundleWriter(ctx context.Context, first Bundle, memoryLimit int64, put putBundle) *bundleWriter {
	w := &bundleWriter{put: put, next: first}
	budget := semaphore.NewWeighted(min(memoryLimit/uploadMemoryPart, (mostUploads-1)*bundleBytes))
	w.uploads = overlap.NewWindow(ctx, budget, func(u bundleUpload) error {
		if u.err == nil {
			w.written, w.spare = append(w.written, u.Bundle), u.batches
		}
		return u.err
	})
	return w
}

// add copies a run into the bundle, and begins to store the bundle when it is full.
func (w *bundleWriter) add(id metadata.PartitionID, from, to int64, batches []byte) error {
	w.runs = append(w.runs, run{id: id, from: from, to: to, size: uint32(len(batches)), crc: crc32.Checksum(batches, castagnoli)})
	w.batches = append(w.batches, batches...)
	if len(w.batches) < bundleBytes && len(w.runs) < maxRuns {
		return nil
	}
	if err := w.upload(); err != nil {
		return err
	}
	if w.batches, w.spare = w.spare[:0], nil; w.batches == nil {
		w.batches = make([]byte, 0, bundleBytes+runBytes)
	}
	return nil
}

// upload begins to store the bundle that is being filled. An error is that of an earlier bundle.
func (w *bundleWriter) upload() error {
	u, index := bundleUpload{Bundle: w.next, batches: w.batches}, encodeIndex(w.runs)
	u.Runs = len(w.runs)
	u.Bytes = u.indexBytes() + int64(len(u.batches))
	w.next.Part++
	w.runs, w.batches = w.runs[:0], nil
	return w.uploads.Start(max(bundleBytes, int64(len(u.batches))-runBytes), func(ctx context.Context) bundleUpload {
		u.err = w.put(ctx, u.Bundle, index, u.batches)
		return u
	})
}

// finish returns when all runs are stored.
func (w *bundleWriter) finish() error {
	if len(w.runs) > 0 {
		if err := w.upload(); err != nil {
			return err
		}
	}
	return w.uploads.Finish()
}

// close ends the uploads that are left.
func (w *bundleWriter) close() { w.uploads.Close() }
