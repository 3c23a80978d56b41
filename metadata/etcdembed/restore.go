package etcdembed

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"

	"go.etcd.io/etcd/etcdutl/v3/snapshot"
	"go.uber.org/zap"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/etcd"
)

// restore implements etcd.Restore. The old data stays in place until the new data is complete.
func restore(ctx context.Context, server etcd.ServerOptions, ops []metadata.Op, firstRevision int64) (aside string, err error) {
	o := Options(server)
	o.setDefaults()
	work := filepath.Join(o.Dir, "restoring")
	if err := errors.Join(o.occupy(), os.RemoveAll(work)); err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(work)) }()
	filled, made := filepath.Join(work, "filled"), filepath.Join(work, "made")
	if err := fill(ctx, Options{Dir: filled, Prefix: o.Prefix, QuotaBytes: o.QuotaBytes, Log: o.Log}, ops); err != nil {
		return "", err
	}
	url := config(o).AdvertisePeerUrls[0].String()
	err = snapshot.NewV3(zap.NewNop()).Restore(snapshot.RestoreConfig{
		SnapshotPath: databaseFile(filled), SkipHashCheck: true, OutputDataDir: made,
		Name: o.Name, PeerURLs: []string{url}, InitialCluster: o.Name + "=" + url,
		// Another token gives another cluster id, so that members of the lost cluster are not heard.
		InitialClusterToken: rand.Text(),
		// A node that still watches has to list again, and so learns of the restore.
		RevisionBump: uint64(firstRevision), MarkCompacted: true,
	})
	if err != nil {
		return "", err
	}
	if aside, err = etcd.SetAside(o.Dir); err != nil {
		return "", err
	}
	return aside, os.Rename(etcd.MemberDir(made), etcd.MemberDir(o.Dir))
}

// inspectOthers implements etcd.Survey. A member that started without data lists no members until it has formed or joined a
// cluster.
func inspectOthers(ctx context.Context, server etcd.ServerOptions) (others etcd.Others) {
	o := Options(server)
	o.setDefaults()
	o.Contacts = nil
	addresses := o.others()
	for i, a := range askAll(ctx, &o, addresses) {
		if a.unclear || a.members != nil {
			others.HaveData = true
		} else if !a.isNew {
			others.Silent = append(others.Silent, addresses[i])
		}
	}
	return others
}

// fill makes a database, by a server that listens nowhere.
func fill(ctx context.Context, o Options, ops []metadata.Op) error {
	s, err := Open(ctx, o)
	if err != nil {
		return err
	}
	for _, txn := range metadata.Batches(ops, s.Limits()) {
		if _, err = s.Txn(ctx, txn); err != nil {
			break
		}
	}
	return errors.Join(err, s.Close())
}
