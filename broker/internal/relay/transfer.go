package relay

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/gregor-broker/gregor/internal/background"
	"github.com/gregor-broker/gregor/internal/overlap"
	"github.com/gregor-broker/gregor/storage/remote"
)

const (
	// leastBytes is the size below which the calls to the bucket cost more than the traffic between zones.
	leastBytes = 256 << 10

	// The content is encrypted in chunks, so that requests can run between them.
	sealedChunk  = 128 << 10
	sealOverhead = 16
	plainChunk   = sealedChunk - sealOverhead
	// mostPartBytes is the largest object. The parts of a content travel in parallel, because one connection to a bucket is slow.
	mostPartBytes = 8 << 20
)

// part is one object: a range of whole chunks of the encrypted content.
type part struct{ index, from, to int }

func divideUp(a, b int) int { return (a + b - 1) / b }

func sealedSize(size int) int { return size + divideUp(size, plainChunk)*sealOverhead }

// parts splits a content evenly.
func parts(size int) (all []part) {
	sealed := sealedSize(size)
	each := divideUp(divideUp(sealed, sealedChunk), divideUp(sealed, mostPartBytes)) * sealedChunk
	for from := 0; from < sealed; from += each {
		all = append(all, part{len(all), from, min(from+each, sealed)})
	}
	return all
}

// eachPart makes one call for each part of a content, all at the same time.
func (r *Relay) eachPart(ctx context.Context, op remote.Op, t *Ticket, do func(ctx context.Context, name string, p part) error) error {
	all := parts(int(t.Size))
	errs := make([]error, len(all))
	overlap.Each(all, func(p part) {
		errs[p.index] = r.call(background.Awaited(ctx), op, TransferTime, func(ctx context.Context) error { return do(ctx, r.prefix+t.name(p.index), p) })
	})
	return cmp.Or(errs...)
}

var buffers = sync.Pool{New: func() any { return new([]byte) }}

// WorthUploading reports whether the bucket is the cheaper way for that many bytes.
func WorthUploading(size int) bool { return size >= leastBytes }

// Put encrypts and uploads size bytes of content, which it does not read after it has returned. Without a ticket, the caller must
// send the content directly, and the path says why.
func (r *Relay) Put(ctx context.Context, content io.Reader, size int) (*Ticket, Path) {
	// The lowest charge keeps the number of uploads within the store's slots, for which they have no time to wait.
	charge := max(int64(size), int64(len(parts(size)))*r.memory/remote.Slots)
	defer r.uploading.Add(-charge)
	if r.uploading.Add(charge) > r.memory || size > mostBytes {
		return nil, Behind
	}
	t, buffer := r.newTicket(size), buffers.Get().(*[]byte)
	*buffer = slices.Grow((*buffer)[:0], sealedSize(size))[:sealedSize(size)]
	// All of the content is read first, so that a slow disk does not count against the bucket.
	if t.seal(*buffer, content) != nil || !r.Usable() || r.upload(ctx, &t, *buffer) != nil {
		return nil, Failed // an upload that was given up may still read the buffer
	}
	buffers.Put(buffer)
	return &t, Bucket
}

func (t *Ticket) seal(sealed []byte, content io.Reader) error {
	var work background.Work
	for gcm, at := t.cipher(), 0; at < len(sealed); at += sealedChunk {
		work.YieldBriefly()
		plain := sealed[at : min(at+sealedChunk, len(sealed))-sealOverhead]
		if _, err := io.ReadFull(content, plain); err != nil {
			return err
		}
		gcm.Seal(plain[:0], nonce(at/sealedChunk), plain, nil)
	}
	return nil
}

// upload sends no checksum, because decryption detects any damage.
func (r *Relay) upload(ctx context.Context, t *Ticket, sealed []byte) error {
	return r.eachPart(ctx, remote.OpPut, t, func(ctx context.Context, name string, p part) error {
		return r.transfers.Put(ctx, name, background.ReaderFor(ctx, bytes.NewReader(sealed[p.from:p.to])), int64(p.to-p.from))
	})
}

// Get downloads and decrypts a content, into buf if buf is large enough. The relay must have been usable before.
func (r *Relay) Get(ctx context.Context, t *Ticket, buf []byte) ([]byte, error) {
	content := slices.Grow(buf[:0], int(t.Size))[:t.Size]
	return content, r.eachPart(ctx, remote.OpGet, t, func(ctx context.Context, name string, p part) error {
		sealed, err := r.transfers.Get(ctx, name, 0, int64(p.to-p.from))
		if errors.Is(err, remote.ErrNotFound) {
			return fmt.Errorf("%w; check that broker %d has the same bucket", err, t.Broker)
		} else if err != nil {
			return err
		}
		defer remote.Recycle(sealed)
		var work background.Work
		gcm, n := t.cipher(), p.from/sealedChunk
		for chunk := range slices.Chunk(sealed, sealedChunk) {
			work.YieldBriefly()
			if _, err := gcm.Open(content[n*plainChunk:][:0], nonce(n), chunk, nil); err != nil {
				return fmt.Errorf("the object %s is damaged: %w", name, err)
			}
			n++
		}
		return nil
	})
}
