package object

import (
	"context"
	"fmt"
	"hash/crc32"
)

// Getter is the part of remote.Store that reading needs.
type Getter interface {
	Get(ctx context.Context, name string, offset, length int64) ([]byte, error)
}

// ReadFooter loads and checks the footer of an object, with one request.
func ReadFooter(ctx context.Context, store Getter, folder string, ref Ref) (*Footer, error) {
	name := folder + ref.Name.String()
	if ref.FooterBytes < trailerBytes || ref.FooterBytes > maxFooterBytes {
		return nil, fmt.Errorf("%s: %w", name, damaged("a footer cannot have %d bytes", ref.FooterBytes))
	}
	b, err := store.Get(ctx, name, ref.Bytes, int64(ref.FooterBytes))
	if err != nil {
		return nil, err
	}
	f, err := ParseFooter(b)
	if err == nil && f.Self().Ref != ref {
		err = damaged("it has the footer of %s", f.Self().Name)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return f, nil
}

// ReadRef finds the footer of an object that is known only from a listing, with one request. size is that of the whole object.
func ReadRef(ctx context.Context, store Getter, folder string, name Name, size int64) (Ref, error) {
	if size < trailerBytes {
		return Ref{}, fmt.Errorf("%s%s: %w", folder, name, damaged("it is too short for a footer"))
	}
	b, err := store.Get(ctx, folder+name.String(), size-trailerBytes, trailerBytes)
	if err != nil {
		return Ref{}, err
	}
	t, err := parseTrailer(b)
	if err == nil && int64(t.FooterBytes) > size {
		err = damaged("it is shorter than its footer")
	}
	if err != nil {
		return Ref{}, fmt.Errorf("%s%s: %w", folder, name, err)
	}
	return Ref{Name: name, Bytes: size - int64(t.FooterBytes), FooterBytes: int32(t.FooterBytes)}, nil
}

// ReadChunk loads and checks the batches of a chunk, with one request.
func ReadChunk(ctx context.Context, store Getter, folder string, name Name, c Chunk) ([]byte, error) {
	b, err := store.Get(ctx, folder+name.String(), c.Position, int64(c.Bytes))
	if err != nil {
		return nil, err
	}
	if err := c.Check(b); err != nil {
		return nil, fmt.Errorf("%s%s: %w", folder, name, err)
	}
	return b, nil
}

// Check verifies the bytes of the chunk. It is for callers that load several chunks with one request.
func (c Chunk) Check(b []byte) error {
	if len(b) != int(c.Bytes) || crc32.Checksum(b, castagnoli) != c.CRC {
		return damaged("the CRC of the offsets %d to %d does not match", c.Offset, c.End-1)
	}
	return nil
}

// Footers returns the footer of an object of one partition, from the bucket or from a cache.
type Footers func(ctx context.Context, ref Ref) (*Footer, error)

// FootersIn returns Footers that reads from the bucket each time.
func FootersIn(store Getter, folder string) Footers {
	return func(ctx context.Context, ref Ref) (*Footer, error) { return ReadFooter(ctx, store, folder, ref) }
}

// Above returns the test for [Chain.Walk] that accepts the objects that end above an offset.
func Above(offset int64) func(Entry) bool {
	return func(e Entry) bool { return e.Name.End > offset }
}
