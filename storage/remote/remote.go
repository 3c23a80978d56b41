// Package remote is the bucket: a store of named objects outside the brokers, for backups and tiered storage.
//
// Store has four calls, and knows nothing of logs. Memory and Folder (file://) implement it here. Only cmd/gregor links the drivers
// in the packages s3 and storage/remote/azblob. Faulty makes calls fail for tests, and storetest has the contract that every Store
// must pass. Open turns remote.storage.url into a Store that gives up a call that makes no progress (WithDeadlines), and repeats a
// call after a transient error (WithRetries).
//
// All stores are safe for concurrent use. Only WithRetries repeats a call, and only for seconds: after that, the caller decides when
// to try again. A store has no goroutine and no timer between calls.
package remote

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"
	"time"
)

// Store holds objects by name. A name is a path such as "cluster/topics/0/7": see CheckName.
type Store interface {
	// Put stores the first size bytes of content, and replaces an object of the same name. Readers see the whole object or none of
	// it. After an error the object may exist, or may appear later. Put starts no Read of content after it has returned.
	// Pass a Content, so that the upload has a checksum and can be repeated.
	Put(ctx context.Context, name string, content io.Reader, size int64) error
	// Get returns exactly length bytes from offset on, or an error. The length must be positive. The caller owns the bytes, and
	// may pass them to Recycle.
	Get(ctx context.Context, name string, offset, length int64) ([]byte, error)
	// List returns the first objects whose names begin with prefix and sort above after, in the byte order of their names. The
	// prefix need not end at a slash. The limit is 1 to MaxList, and fewer objects than limit mean that there are no more.
	List(ctx context.Context, prefix, after string, limit int) ([]Object, error)
	// Delete removes an object. An object that does not exist is no error.
	Delete(ctx context.Context, name string) error
}

// Object describes a stored object.
type Object struct {
	Name string
	Size int64
	// Modified is when the object was stored, by the store's own clock. Some stores round it to seconds.
	Modified time.Time
}

// MaxList is the greatest limit of Store.List.
const MaxList = 1000

// The errors of a Store wrap one of these errors where it applies, and never contain a secret.
var (
	// ErrNotFound means that the bucket responded, and has no such object.
	ErrNotFound = errors.New("the object does not exist")
	// ErrShort means that a Get received fewer bytes than it asked for: the object or the response ends too early.
	// If it was the response, the error also wraps ErrUnavailable.
	ErrShort = errors.New("the object ends before the requested range")
	// ErrNoBucket means that the bucket, or the directory of a file:// URL, does not exist.
	ErrNoBucket = errors.New("the bucket does not exist")
	// ErrDenied means that credentials are missing, wrong or expired, or do not allow the call.
	ErrDenied = errors.New("access to the bucket was denied")
	// ErrWrongRegion means that the bucket is in another region than the URL says.
	ErrWrongRegion = errors.New("the bucket is in another region")
	// ErrFull means that the store has no space left, or that a quota is exceeded.
	ErrFull = errors.New("the bucket is full")
	// ErrUnavailable means that the store could not be reached, did not respond in time, or asked to try again later.
	ErrUnavailable = errors.New("the bucket is unavailable")
	// ErrChecksum means that the bytes of a Put changed on their way, so that the store has rejected them.
	ErrChecksum = errors.New("the upload does not match its checksum")
	// ErrArchived means that the object exists, but is in a storage class from which it cannot be read.
	ErrArchived = errors.New("the object is in an archive storage class")
)

// OfOneObject reports whether an error concerns only the object of the call, so that calls for other objects can succeed.
func OfOneObject(err error) bool {
	objectIsShort := errors.Is(err, ErrShort) && !errors.Is(err, ErrUnavailable) // or only the response was
	return objectIsShort || errors.Is(err, ErrNotFound) || errors.Is(err, ErrChecksum) || errors.Is(err, ErrArchived)
}

// maxName is the longest name. S3 allows 1,024 bytes, which must include the prefix of the URL.
const maxName = 512

// CheckName returns an error unless name consists of elements that are separated by single slashes. An element has letters, digits
// and the characters "-_.=", and does not begin with a dot. Such a name means the same in every store, and cannot leave a folder.
func CheckName(name string) error {
	if len(name) > maxName {
		return fmt.Errorf("an object name has %d bytes, and the limit is %d", len(name), maxName)
	}
	for element := range strings.SplitSeq(name, "/") {
		if element == "" || element[0] == '.' || strings.ContainsFunc(element, forbiddenInName) {
			return fmt.Errorf("%q is not a valid object name", name)
		}
	}
	return nil
}

func forbiddenInName(r rune) bool {
	return !('a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || strings.ContainsRune("-_.=", r))
}

// maxRange is the most that one Get returns. It exceeds the largest batch, and keeps a damaged length from exhausting the memory.
const maxRange = 1<<31 - 1

// CheckGet checks the arguments of Store.Get, for the implementations.
func CheckGet(name string, offset, length int64) error {
	if offset < 0 || length <= 0 || length > maxRange || offset+length < 0 {
		return fmt.Errorf("%d bytes at position %d are not a valid range of %q", length, offset, name)
	}
	return CheckName(name)
}

// CheckPut checks the arguments of Store.Put, for the implementations.
func CheckPut(name string, size int64) error {
	if size < 0 {
		return fmt.Errorf("%d is not a valid size of %q", size, name)
	}
	return CheckName(name)
}

// CheckList checks the arguments of Store.List, for the implementations.
func CheckList(prefix string, limit int) error {
	if limit < 1 || limit > MaxList {
		return fmt.Errorf("a listing has 1 to %d objects, not %d", MaxList, limit)
	}
	if CheckName(prefix+"x") != nil {
		return fmt.Errorf("%q is not a valid prefix of object names", prefix)
	}
	return nil
}

// All lists every object whose name begins with prefix and sorts above after. An error is the last item. An object that is
// stored during the listing may be left out.
func All(ctx context.Context, store Store, prefix, after string) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		ctx := context.WithValue(ctx, openDirsKey{}, new(openDirs))
		for last := after; ; {
			page, err := store.List(ctx, prefix, last, MaxList)
			if err != nil {
				yield(Object{}, err)
				return
			}
			for _, object := range page {
				if !yield(object, nil) {
					return
				}
				last = object.Name
			}
			if len(page) < MaxList {
				return
			}
		}
	}
}

// Stat describes one object. It costs one List.
func Stat(ctx context.Context, store Store, name string) (Object, error) {
	found, err := store.List(ctx, name, "", 1)
	if err != nil {
		return Object{}, err
	}
	if len(found) == 0 || found[0].Name != name {
		return Object{}, fmt.Errorf("%s: %w", name, ErrNotFound)
	}
	return found[0], nil
}

// ReadAll returns a whole object of at most limit bytes. It costs one List and one Get.
func ReadAll(ctx context.Context, store Store, name string, limit int64) ([]byte, error) {
	object, err := Stat(ctx, store, name)
	switch {
	case err != nil:
		return nil, err
	case object.Size > limit:
		return nil, fmt.Errorf("%s has %d bytes, and the limit is %d", name, object.Size, limit)
	case object.Size == 0:
		return []byte{}, nil
	}
	return store.Get(ctx, name, 0, object.Size)
}
