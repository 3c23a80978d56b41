package etcdembed

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"google.golang.org/protobuf/proto"

	"github.com/gregor-broker/gregor/metadata"
)

const (
	// commitWait lets a running server move what it has acknowledged from its log to its database,
	// which it does every 100 ms, or every 200 ms if it is alone.
	commitWait   = 600 * time.Millisecond
	copyAttempts = 20
)

// read implements etcd.Read.
func read(path, prefix string) ([]metadata.KV, int64, error) {
	return readBelow(path, strings.TrimSuffix(prefix, "/")+"/", func(string) bool { return true })
}

// clusters implements etcd.Clusters.
func clusters(path string) (map[string]string, error) {
	kvs, _, err := readBelow(path, "", func(key string) bool { return strings.HasSuffix(key, "/"+metadata.ClusterKey) })
	ids := map[string]string{}
	for _, kv := range kvs {
		// A topic or another application's key may have this name, too.
		img, err := metadata.FromKVs([]metadata.KV{{Key: metadata.ClusterKey, Value: kv.Value}}, 0)
		if err == nil && img.ClusterID != "" {
			ids[strings.TrimSuffix(kv.Key, metadata.ClusterKey)] = img.ClusterID
		}
	}
	return ids, err
}

// readBelow lists the wanted keys below a prefix, without the prefix.
func readBelow(path, prefix string, wanted func(key string) bool) ([]metadata.KV, int64, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, 0, err
	}
	if !info.IsDir() {
		if err := checkSnapshot(path, info.Size()); err != nil {
			return nil, 0, err
		}
		return readDatabase(path, prefix, wanted)
	}
	kvs, revision, err := readDatabase(databaseFile(path), prefix, wanted)
	if !errors.Is(err, berrors.ErrTimeout) {
		return kvs, revision, err
	}
	// The server runs. The copy holds credentials, so it stays in the server's directory.
	copied, err := os.CreateTemp(path, "copy-")
	if err != nil {
		return nil, 0, err
	}
	defer func() { _ = os.Remove(copied.Name()) }()
	if err := errors.Join(copyDatabase(copied, databaseFile(path)), copied.Close()); err != nil {
		return nil, 0, err
	}
	return readDatabase(copied.Name(), prefix, wanted)
}

// checkSnapshot compares the checksum that etcd puts behind the pages of a snapshot.
func checkSnapshot(path string, size int64) error {
	if size == 0 {
		return errors.New("the file is empty")
	}
	if size%512 != sha256.Size {
		return nil // a plain copy of a database has none
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	sum := sha256.New()
	if _, err := io.CopyN(sum, f, size-sha256.Size); err != nil {
		return err
	}
	if want, err := io.ReadAll(f); err != nil || !bytes.Equal(want, sum.Sum(nil)) {
		return errors.Join(errors.New("the snapshot is damaged: its checksum is wrong"), err)
	}
	return nil
}

// copyDatabase copies a database that is in use. Every commit changes one of the first two pages,
// and no page in use is overwritten before that. So a copy is whole if those two stayed the same.
func copyDatabase(to io.WriterAt, path string) error {
	time.Sleep(commitWait) //nolint:forbidigo // another process commits, and tells nobody
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	before, after := make([]byte, 2*os.Getpagesize()), make([]byte, 2*os.Getpagesize())
	for range copyAttempts {
		_, err1 := f.ReadAt(before, 0)
		_, err2 := io.Copy(io.NewOffsetWriter(to, 0), io.NewSectionReader(f, 0, 1<<62))
		_, err3 := f.ReadAt(after, 0)
		if err := errors.Join(err1, err2, err3); err != nil || bytes.Equal(before, after) {
			return err
		}
	}
	return errors.New("the metadata changes too often to be copied: try again")
}

func readDatabase(path, prefix string, wanted func(key string) bool) (kvs []metadata.KV, revision int64, err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil { // bbolt trusts its pages
			err = fmt.Errorf("the database is damaged: %v", r)
		}
	}()
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true, Timeout: lockWait})
	if err != nil {
		return nil, 0, err
	}
	defer func() { _ = db.Close() }()
	newest := map[string]metadata.KV{}
	err = db.View(func(tx *bbolt.Tx) error {
		// The bucket has the history of all keys, in the order of revisions.
		return tx.Bucket(schema.Key.Name()).ForEach(func(at, value []byte) error {
			var kv mvccpb.KeyValue
			if err := proto.Unmarshal(value, &kv); err != nil {
				return err
			}
			revision = mvcc.BytesToRev(at).Main
			if key, ours := strings.CutPrefix(string(kv.Key), prefix); ours && mvcc.IsTombstone(at) {
				delete(newest, key)
			} else if ours && wanted(key) {
				newest[key] = metadata.KV{Key: key, Value: kv.Value, CreateRevision: kv.CreateRevision, ModRevision: kv.ModRevision}
			}
			return nil
		})
	})
	return slices.SortedFunc(maps.Values(newest), func(a, b metadata.KV) int { return strings.Compare(a.Key, b.Key) }), revision, err
}
