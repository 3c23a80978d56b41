package users

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/controller"
	"github.com/gregor-broker/gregor/metadata/retry"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// FirstFile is the file, in the first log directory, that holds the users that were given
// when the directories were formatted. The cluster imports these users when it first starts. Until
// then, nodes that authenticate each other with SCRAM have no other source of credentials.
const FirstFile = "first-users.json"

// firstUser is a credential as the metadata keeps it: no password can be told from it.
type firstUser struct {
	Key   string          `json:"key"`
	Value json.RawMessage `json:"value"`
}

func encodeFirstUsers(users []auth.ScramUser) []firstUser {
	list := []firstUser{}
	for _, u := range users {
		key, value := metadata.EncodeScram(upsertionOf(u))
		list = append(list, firstUser{key, value})
	}
	return list
}

func upsertionOf(u auth.ScramUser) metadata.ScramUpsertion {
	m := metadata.ScramSHA256
	if u.Mechanism == auth.ScramSHA512 {
		m = metadata.ScramSHA512
	}
	return metadata.ScramUpsertion{
		ScramID: metadata.ScramID{User: u.Name, Mechanism: m}, Iterations: int32(u.Iterations), Salt: u.Salt, SaltedPassword: u.Salted,
	}
}

// IsFirst reports whether the cluster got a credential as one of its first users.
func IsFirst(ctx context.Context, store metadata.Store, id metadata.ScramID) (bool, error) {
	key, _ := metadata.EncodeScram(metadata.ScramUpsertion{ScramID: id})
	mark := metadata.FirstUserKey(key)
	found, _, err := store.Get(ctx, mark)
	return slices.ContainsFunc(found, func(kv metadata.KV) bool { return kv.Key == mark }), err
}

// RestoreFirst gives users their first passwords again, also if they were deleted. A file in users.dir overrides a first password.
func RestoreFirst(ctx context.Context, c *controller.Controller, users []auth.ScramUser) error {
	for _, u := range users {
		first := upsertionOf(u)
		if stored := c.Image().Scram().Get(first.ScramID); stored != nil && (stored.FromUsersDir || bytes.Equal(stored.Salt, first.Salt)) {
			continue
		}
		results, err := c.AlterScram(ctx, nil, []metadata.ScramUpsertion{first})
		if err == nil && results[0].Err != nil {
			err = results[0].Err
		}
		if err != nil {
			return fmt.Errorf("user %q: %w", u.Name, err)
		}
	}
	return nil
}

// WriteFirst keeps users for the first start of a controller.
func WriteFirst(dir string, users []auth.ScramUser) error {
	data, err := json.Marshal(encodeFirstUsers(users))
	if err != nil {
		return err
	}
	// Who reads a credential can try passwords, so only this user may.
	return vfs.ReplacePrivate(filepath.Join(dir, FirstFile), ".new", data)
}

// TakeFirst gives the cluster the users of the file, those that it never had. One
// that was deleted stays so when another controller starts for the first time, or a
// directory is formatted again.
func TakeFirst(ctx context.Context, files vfs.FS, dir string, store metadata.Store) error {
	path := filepath.Join(dir, FirstFile)
	data, err := readFile(files, path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var list []firstUser
	if err := json.Unmarshal(data, &list); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if err := storeFirstUsers(ctx, store, list); err != nil {
		return err
	}
	return files.Remove(path)
}

func readFile(files vfs.FS, path string) ([]byte, error) {
	f, err := files.Open(path)
	if err != nil {
		return nil, err
	}
	size, err := f.Size()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	data, err := io.ReadAll(io.NewSectionReader(f, 0, size))
	return data, errors.Join(err, f.Close())
}

// AddFirst adds the users that the cluster never had.
func AddFirst(ctx context.Context, store metadata.Store, users []auth.ScramUser) error {
	return storeFirstUsers(ctx, store, encodeFirstUsers(users))
}

// storeFirstUsers adds the users that the cluster never had.
func storeFirstUsers(ctx context.Context, store metadata.Store, list []firstUser) (err error) {
	for _, u := range list {
		taken := metadata.FirstUserKey(u.Key)
		mark := metadata.Op{Kind: metadata.OpPut, Key: taken, Value: []byte(`{"v":1}`)}
		made, err := retry.Commit(ctx, store, metadata.Txn{
			If:   []metadata.Compare{{Key: u.Key, Target: metadata.ModRevision}, {Key: taken, Target: metadata.ModRevision}},
			Then: []metadata.Op{{Kind: metadata.OpPut, Key: u.Key, Value: u.Value}, mark},
		})
		if err == nil && !made { // the cluster has had the user all the same
			_, err = retry.Commit(ctx, store, metadata.Txn{Then: []metadata.Op{mark}})
		}
		if err != nil {
			return fmt.Errorf("the first users: %w", err)
		}
	}
	return nil
}
