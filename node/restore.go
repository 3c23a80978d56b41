package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/backup"
	"github.com/gregor-broker/gregor/metadata/etcd"
	"github.com/gregor-broker/gregor/metadata/retry"
	"github.com/gregor-broker/gregor/node/internal/datadir"
	"github.com/gregor-broker/gregor/node/internal/users"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// Restored is the result of RestoreMetadata.
type Restored struct {
	// Brokers are the brokers that must start before the cluster serves requests.
	Brokers []int32
	// SetAside is the directory that now has the controller's previous metadata, or "" if there was none.
	SetAside string
	// Tiered are the topics that were taken from the newest restore point, because they became tiered after the backup.
	Tiered []string
	// AnyOrder says that the other controllers may start before this one, because they form no cluster without it.
	AnyOrder bool
	// OnlyCopy says that the configuration names no other controller that may have a copy of the metadata.
	OnlyCopy bool
	// Unlisted says that this node is a broker, but is not among Brokers.
	Unlisted bool
	// OnlyInBucket are the topics with records in the bucket that Brokers lack or may lack, if the restore does not load records.
	OnlyInBucket []string
	// NewerPoint is the newest restore point, if it has later changes of topics, settings, users or ACLs than the restored file.
	NewerPoint string
	// NodeUsers are the SCRAM users of this node's configuration that the backup lacked, or had with another password.
	NodeUsers []string
}

// RestoreMetadata restores the metadata of a stopped cluster from path, which can be anything that
// ReadMetadataAt reads. The controller with this configuration becomes the only voter. brokers lists all
// brokers that have records, and defaults to the brokers in the backup. The restore completes when these
// brokers have started; see metadata.RestorationFrom.
func RestoreMetadata(ctx context.Context, v *config.Values, path string, brokers []int32) (Restored, error) {
	return restore(ctx, v, brokers, origin{name: path, path: path})
}

// origin is what a restore begins with: the metadata at a path, or that of a restore point.
type origin struct {
	name, path string
	snapshot   backup.Snapshot
	source     metadata.RestoreSource
	drill      bool
}

func restore(ctx context.Context, v *config.Values, brokers []int32, from origin) (Restored, error) {
	q, dirs, err := claimController(v)
	if err != nil {
		return Restored{}, err
	}
	defer dirs.Release()
	s := from.snapshot
	var tiered []string
	if from.source.Point == "" { // a controller's own directory is read only while it is locked
		if s, err = ReadMetadataAt(v, from.path); err != nil {
			return Restored{}, err
		}
		if s, tiered, err = withTieredSince(ctx, v, s); err != nil {
			return Restored{}, err
		}
	} else if !from.drill && hasRunADrill(v, dirs.Metadata) {
		return Restored{}, errors.New("a drill has run in these directories, and the brokers would keep the records and offsets that it has written: " +
			"empty the directories of all nodes first")
	}
	kvs, nodeUsers, err := users.WithLogins(s.KVs, nodeLogins(v, q))
	if err != nil {
		return Restored{}, err
	}
	r, ops, err := metadata.RestorationFrom(from.source, kvs, s.Revision, v.NodeID(), brokers, time.Now())
	if err == nil {
		err = checkBackup(v, s, from.name)
	}
	if err != nil {
		return Restored{}, err
	}
	done := Restored{
		Brokers: r.Brokers, Tiered: tiered, NodeUsers: nodeUsers, AnyOrder: q.external || formsWithAllVoters(v),
		OnlyCopy: q.external || len(q.members)+len(q.contacts) <= 1, Unlisted: q.broker && !slices.Contains(r.Brokers, v.NodeID()),
	}
	if from.source.Point == "" {
		if done.OnlyInBucket, done.NewerPoint, err = notLoaded(ctx, v, s, r.Brokers); err != nil {
			return Restored{}, err
		}
	}
	if q.external {
		return done, withStore(ctx, v, q, func(store metadata.Store) error { return restoreExternal(ctx, store, ops) })
	}
	if err := checkStopped(ctx, v, q, from.drill); err != nil {
		return done, err
	}
	done.SetAside, err = etcd.Restore(ctx, etcd.ServerOptions{
		Dir: dirs.Metadata, Claim: dirs.ClaimMetadata, Name: q.member, Members: q.members, Secured: q.listener != nil && q.listener.Protocol != "PLAINTEXT",
		Prefix: v.String("metadata.etcd.prefix"), QuotaBytes: v.Int64("metadata.etcd.quota.bytes"), Log: zerolog.Nop(),
	}, ops, r.FirstRevision)
	if err != nil {
		return done, err
	}
	return done, vfs.OS{}.SyncDir(dirs.Metadata)
}

// nodeLogins returns the SCRAM users with which this node authenticates at brokers and controllers.
func nodeLogins(v *config.Values, q *quorum) (logins []users.Login) {
	protocols, err := v.SecurityProtocols()
	if err != nil || q.alone() { // the node's start reports the error
		return nil
	}
	add := func(listener, mechanismKey string) {
		if mechanism, user, password := secure.ScramLogin(v, listener, protocols[strings.ToUpper(listener)], mechanismKey); user != "" {
			logins = append(logins, users.Login{Mechanism: mechanism, User: user, Password: password})
		}
	}
	add(v.InterBrokerListener(), "sasl.mechanism.inter.broker.protocol")
	if names := v.List("controller.listener.names"); len(names) > 0 {
		add(names[0], "sasl.mechanism.controller.protocol")
	}
	return logins
}

// SetMetadataAside moves a stopped controller's copy of the metadata to another directory, so that the
// controller can join the quorum as a new member. It returns that directory, or "" if the controller had no
// metadata.
func SetMetadataAside(v *config.Values) (string, error) {
	q, dirs, err := claimController(v)
	if err != nil {
		return "", err
	}
	defer dirs.Release()
	if len(q.members)+len(q.contacts) <= 1 {
		return "", errors.New("the configuration names no other controller from which this one could get the metadata again")
	}
	aside, err := etcd.SetAside(dirs.Metadata)
	if aside == "" || err != nil {
		return "", err
	}
	return aside, vfs.OS{}.SyncDir(dirs.Metadata)
}

// claimController locks the directories of a controller, which proves that it is stopped.
func claimController(v *config.Values) (*quorum, *datadir.Directories, error) {
	q, err := planStoredQuorum(v)
	if err != nil {
		return nil, nil, err
	}
	if !q.controller {
		return nil, nil, at(v, "process.roles", errors.New("this needs the configuration of a controller"))
	}
	if q.observes() {
		q.becomeMember(v.NodeID())
	}
	if !q.external && !q.embeds() {
		return nil, nil, at(v, v.VotersKey(), errors.New("this controller is not among the voters"))
	}
	dirs := datadir.OfMember(v)
	return q, dirs, dirs.Claim(vfs.OS{}, v.LogDirs())
}

// checkBackup refuses the backup of another cluster, or of a newer gregor.
func checkBackup(v *config.Values, s backup.Snapshot, path string) error {
	img, err := metadata.FromKVs(s.KVs, s.Revision)
	if err != nil {
		return err
	}
	if why := img.Unserved(served()); why != "" {
		return fmt.Errorf("%s needs a newer gregor: %s", path, why)
	}
	return datadir.CheckBackup(v, img.ClusterID, path)
}

// checkStopped refuses to make a second quorum beside controllers that run.
func checkStopped(ctx context.Context, v *config.Values, q *quorum, drill bool) error {
	if len(q.members)+len(q.contacts) <= 1 {
		return nil
	}
	running := errors.New("another controller runs: stop all nodes first")
	if drill {
		running = fmt.Errorf("another controller runs: if %s names the real cluster, give the drill its own addresses, and otherwise stop the drill", v.VotersKey())
	}
	err := withStore(ctx, v, q, func(metadata.Store) error { return running })
	if errors.Is(err, errNoController) {
		return ctx.Err()
	}
	return err
}

// restoreExternal never deletes keys: a broker that still ran would delete the logs of their topics.
func restoreExternal(ctx context.Context, store metadata.Store, ops []metadata.Op) error {
	kvs, _, err := retry.List(ctx, store, "")
	if err != nil {
		return err
	}
	if len(kvs) == 0 {
		if all, err := retry.Commit(ctx, store, metadata.Batches(ops, store.Limits(), metadata.Unformed())...); all || err != nil {
			return err
		}
	}
	return errors.New("etcd has keys below metadata.etcd.prefix: give all nodes a prefix that is not in use")
}
