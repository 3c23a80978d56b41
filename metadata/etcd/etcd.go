// Package etcd declares what a node needs from etcd, without depending on etcd. A program
// that keeps its metadata in memory, such as a test, links neither etcd's server nor
// etcd's client.
//
// A program that keeps metadata in etcd imports package etcdembed, which registers
// itself here, as the drivers of database/sql do.
package etcd

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/gregor-broker/gregor/metadata"
)

// DirName is the directory of the metadata within a log directory.
const DirName = "__gregor_metadata"

// ErrNotLinked says that this program cannot keep metadata in etcd.
var ErrNotLinked = errors.New("this program is built without etcd; import github.com/gregor-broker/gregor/metadata/etcdembed, or keep the metadata in memory")

// ErrNoMember says that the quorum has no such member.
var ErrNoMember = errors.New("no such member of the metadata's quorum")

// Driver is etcd as package etcdembed has it.
type Driver struct {
	// Open runs a server in this process, and Dial is a client to servers elsewhere.
	Open func(context.Context, ServerOptions) (metadata.Store, error)
	Dial func(context.Context, DialOptions) (metadata.Store, error)
	// Check says what is damaged or missing of what a server had in a directory.
	Check func(dir string) error
	// Clusters, Read and Restore are the functions of these names.
	Clusters func(path string) (map[string]string, error)
	Read     func(path, prefix string) ([]metadata.KV, int64, error)
	Restore  func(ctx context.Context, o ServerOptions, ops []metadata.Op, firstRevision int64) (aside string, err error)
	// Survey is the function of this name.
	Survey func(context.Context, ServerOptions) Others
}

// Others is what the other members say about their data.
type Others struct {
	// HaveData says that a member has metadata, or may have.
	HaveData bool
	// Silent has the addresses of the members that do not respond.
	Silent []string
}

// driver is written by the initialization of a package, and only read later.
var driver *Driver

// Register makes a driver the one of this program.
func Register(d Driver) { driver = &d }

// Linked says whether this program has a driver.
func Linked() bool { return driver != nil }

// Open runs a server in this process and returns when it can serve.
func Open(ctx context.Context, o ServerOptions) (metadata.Store, error) {
	if driver == nil {
		return nil, ErrNotLinked
	}
	return driver.Open(ctx, o)
}

// Dial returns a store backed by remote servers, of which at least one must respond.
func Dial(ctx context.Context, o DialOptions) (metadata.Store, error) {
	if driver == nil {
		return nil, ErrNotLinked
	}
	return driver.Dial(ctx, o)
}

// Check says what is damaged or missing of what a server had in a directory, and changes
// nothing.
func Check(dir string) error {
	if driver == nil {
		return ErrNotLinked
	}
	return driver.Check(dir)
}

// Read lists the keys below a prefix with their revision, without a server. path is the directory
// of one, or a snapshot by etcd's own tools.
func Read(path, prefix string) ([]metadata.KV, int64, error) {
	if driver == nil {
		return nil, 0, ErrNotLinked
	}
	return driver.Read(path, prefix)
}

// Clusters finds the clusters in what Read reads. It returns their ids by prefix.
func Clusters(path string) (map[string]string, error) {
	if driver == nil || driver.Clusters == nil {
		return nil, ErrNotLinked
	}
	return driver.Clusters(path)
}

// Restore makes a stopped server the only member of a new cluster that holds what ops write. It
// returns where the data is that the server had; see SetAside.
func Restore(ctx context.Context, o ServerOptions, ops []metadata.Op, firstRevision int64) (aside string, err error) {
	if driver == nil {
		return "", ErrNotLinked
	}
	return driver.Restore(ctx, o, ops, firstRevision)
}

// Survey asks the other members of a stopped server whether they have metadata. It uses only Name, Members and Dial.
func Survey(ctx context.Context, o ServerOptions) (Others, error) {
	if driver == nil || driver.Survey == nil {
		return Others{}, ErrNotLinked
	}
	return driver.Survey(ctx, o), nil
}

// MemberDir holds all data of a server with a directory.
func MemberDir(dir string) string { return filepath.Join(dir, "member") }

// SetAside moves the data of a stopped server into a new directory within its own, and returns
// that; "" if there is no data.
func SetAside(dir string) (string, error) {
	if _, err := os.Stat(MemberDir(dir)); errors.Is(err, os.ErrNotExist) {
		return "", nil
	}
	aside, err := os.MkdirTemp(dir, "before-"+time.Now().UTC().Format("20060102T150405Z")+"-")
	if err != nil {
		return "", err
	}
	return aside, os.Rename(MemberDir(dir), MemberDir(aside))
}

// LogDir is where a server with a directory has its write-ahead log.
func LogDir(dir string) string { return filepath.Join(dir, "member", "wal") }

// Started says whether a server has worked in a directory.
func Started(dir string) bool {
	_, err := os.Stat(LogDir(dir))
	return err == nil
}
