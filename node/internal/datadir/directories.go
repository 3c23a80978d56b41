// Package datadir decides whether a node may use its log directories and its metadata directory, and
// locks them. The directories must be new, or belong to this node and to one cluster. A directory that
// is rejected is left unchanged.
package datadir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/etcd"
	"github.com/gregor-broker/gregor/metadata/retry"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/logdir"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// Error means that the node fails to start because of a directory, which is left unchanged. The
// message is one line; docs/emergencies/node-does-not-start.md lists the messages.
type Error struct {
	// Dir is the directory, Cause what is wrong with it, Way what to do about it.
	Dir, Cause, Way string
	Err             error
}

func (e *Error) Error() string { return "directory " + e.Dir + " " + e.Cause + ": " + e.Way }

func (e *Error) Unwrap() error { return e.Err }

// What several lines have in common.
const (
	lostMetadata    = "mount its disk, or correct metadata.log.dir; if it is lost, see docs/recovery.md"
	damagedMetadata = "restore a backup of it, or see docs/recovery.md"
	notKafkas       = "name another one in log.dirs, or take this one over with gregor import; docs/migration.md has the steps"
	unnamedWay      = "name another one, or write its meta.properties again (remove it, then gregor format --ignore-formatted -t CLUSTER-ID)"
)

// Survey is all that the disks show before anything is opened.
type Survey struct {
	// node is this node's id.
	node int32
	Logs []logdir.Survey
	// metadata is the directory in which this process keeps the cluster's metadata,
	// "" where it keeps none on a disk. around is the directory that it is in.
	metadata string
	around   logdir.Survey
	// held tells that there is metadata, known whose it is, and damage what is wrong with it.
	held   bool
	known  logdir.Identity
	damage error
	// MayJoin says that a controller without metadata may ask others to take it in as
	// a new one.
	MayJoin bool
	// Imported says that there is metadata of another cluster, whose place this one takes.
	Imported bool
	// exported is the error for the first directory that has an export's marker.
	exported error
	// later is the error for the first file that a later release has written.
	later error
}

// Directories is what a start rests on: whose the directories are. No other code
// judges them.
type Directories struct {
	// Cluster is the one that they belong to, "" where nothing on the disks says it.
	// Source is the directory that says so.
	Cluster, Source string
	// Belonged tells that this node was part of a cluster before, and so forms none.
	// HasLogs tells that there are partitions.
	Belonged, HasLogs bool
	// Imported tells that the cluster is still to take over the metadata of another one.
	Imported bool
	// Certain tells that the disks prove that log directories and metadata are of one
	// node and one cluster. Then they are opened side by side.
	Certain bool
	// Unnamed are the log directories whose meta.properties is missing or invalid and
	// is written again. unproven are the directories whose partitions the metadata must know;
	// otherwise these directories belong to another node or cluster.
	Unnamed, unproven []string
	// Replaced tells that the cluster knows this node, and that its log directories are
	// all new.
	Replaced bool

	// Metadata is the directory in which this process keeps the cluster's metadata, ""
	// where it keeps none on a disk. within tells that it is itself a log directory, whose
	// lock and meta.properties are enough.
	Metadata string
	within   bool
	locks    map[string]io.Closer
}

// Look surveys the log directories.
func Look(files vfs.FS, v *config.Values) Survey {
	s := Survey{node: v.NodeID(), later: storage.CheckFormats(files, v.LogDirs()...)}
	for _, dir := range v.LogDirs() {
		s.Logs = append(s.Logs, logdir.Look(files, dir))
		s.exported = cmp.Or(s.exported, exportedError(files, dir))
	}
	return s
}

// LookAtMetadata adds the directory of the embedded etcd to the survey.
func (s *Survey) LookAtMetadata(dir string) {
	s.metadata = dir
	s.later = cmp.Or(s.later, storage.CheckFormats(vfs.OS{}, dir))
	s.exported = cmp.Or(s.exported, exportedError(vfs.OS{}, dir))
	s.around = logdir.Look(vfs.OS{}, filepath.Dir(dir))
	s.held, s.damage = etcd.Started(dir), etcd.Check(dir)
	s.known.NodeID = -1
	if id, err := logdir.ReadIdentity(vfs.OS{}, dir); err == nil {
		s.known = id // else written before there was such a file, or to be mended
	}
}

// Judge decides what the directories are. It knows nothing but what it is given.
func Judge(s Survey) (*Directories, error) {
	if err := cmp.Or(s.later, s.exported); err != nil {
		return nil, err
	}
	d := &Directories{Metadata: s.metadata, Imported: s.Imported}
	if s.held {
		if err := d.belongs(s.metadata, s.known, s.node); err != nil {
			return nil, err
		}
	} else if s.around.Kafka != "" {
		return nil, kafkasError(s.around.Dir, s.around.Kafka)
	}
	if errors.Is(s.damage, fs.ErrPermission) {
		return nil, &Error{Dir: s.metadata, Cause: fmt.Sprintf("holds metadata that cannot be read (%v)", s.damage), Way: "give it to the node's user", Err: s.damage}
	}
	if s.damage != nil {
		return nil, &Error{Dir: s.metadata, Cause: fmt.Sprintf("holds metadata that is damaged (%v)", s.damage), Way: damagedMetadata, Err: s.damage}
	}
	var unread []error
	for _, l := range s.Logs {
		d.within = d.within || filepath.Clean(l.Dir) == filepath.Clean(s.metadata)
		if l.Err != nil {
			unread = append(unread, fmt.Errorf("log.dirs: %s: %w", l.Dir, l.Err))
			continue
		}
		if l.Kafka != "" {
			return nil, kafkasError(l.Dir, l.Kafka)
		}
		if l.Unfinished {
			return nil, &Error{Dir: l.Dir, Cause: "holds an import that did not come to its end", Way: "run gregor import again"}
		}
		if err := d.belongs(l.Dir, l.Identity, s.node); err != nil {
			return nil, err
		}
		d.Belonged = d.Belonged || l.Ours || l.Logs
		d.HasLogs = d.HasLogs || l.Logs
	}
	if len(unread) == len(s.Logs) {
		return nil, errors.Join(unread...)
	}
	if err := d.findUnnamed(&s); err != nil {
		return nil, err
	}
	if s.metadata != "" && !s.held && d.Belonged && !s.MayJoin && !s.Imported {
		return nil, &Error{Dir: s.metadata, Cause: "holds no metadata, but the log directories show that this node was part of a cluster", Way: lostMetadata}
	}
	d.Certain = s.held && s.known.ClusterID != "" && d.Belonged && len(d.unproven) == 0
	return d, nil
}

func kafkasError(dir, sign string) error {
	return &Error{Dir: dir, Cause: "belongs to an Apache Kafka (it has " + sign + ")", Way: notKafkas}
}

// belongs takes note of whose a directory is, which has to be this node's and of one
// cluster with the others.
func (d *Directories) belongs(dir string, id logdir.Identity, node int32) error {
	switch {
	case id.NodeID >= 0 && id.NodeID != node:
		return &Error{
			Dir: dir, Cause: fmt.Sprintf("belongs to node %d, and this is node %d", id.NodeID, node),
			Way: fmt.Sprintf("set node.id=%d, or name the directory of this node", id.NodeID),
		}
	case id.ClusterID == "" || id.ClusterID == d.Cluster:
	case d.Cluster != "":
		return &Error{
			Dir: dir, Cause: fmt.Sprintf("belongs to cluster %s, and %s to cluster %s", id.ClusterID, d.Source, d.Cluster),
			Way: "name the directories of one cluster",
		}
	default:
		d.Cluster, d.Source = id.ClusterID, dir
	}
	return nil
}

// findUnnamed finds the log directories that are not new and do not prove whose they are.
func (d *Directories) findUnnamed(s *Survey) error {
	alone := s.metadata != "" && !s.held // nobody else can tell whose a directory is
	for _, l := range s.Logs {
		if l.Err != nil || l.Formatted && !l.Odd || l.Garbled == nil && !l.Logs && !l.Ours {
			continue
		}
		switch {
		case alone && l.Odd:
			return kafkasError(l.Dir, "partitions, and a meta.properties in its form")
		case alone && l.Garbled != nil && (l.Logs || d.Cluster == ""):
			return &Error{Dir: l.Dir, Cause: "has an invalid meta.properties", Way: unnamedWay, Err: l.Garbled}
		case alone && l.Logs:
			return &Error{Dir: l.Dir, Cause: "holds partitions, and nothing shows whose they are", Way: unnamedWay}
		}
		if l.Logs {
			d.unproven = append(d.unproven, l.Dir)
		}
		if !l.Formatted {
			d.Unnamed = append(d.Unnamed, l.Dir)
		}
	}
	return nil
}

// CheckCluster fails if the directories belong to another cluster than the metadata, whose cluster is id.
func (d *Directories) CheckCluster(id string) error {
	if d.Cluster == "" || d.Cluster == id {
		return nil
	}
	return &Error{
		Dir: d.Source, Cause: fmt.Sprintf("belongs to cluster %s, and the metadata to cluster %s", d.Cluster, id),
		Way: "name the directories and the controllers of one cluster; if the metadata was replaced, run gregor metadata restore",
	}
}

// Confirm decides what only the metadata of the cluster can tell, before anything is
// written to the log directories. id is the cluster of the store.
func (d *Directories) Confirm(ctx context.Context, store metadata.Store, files vfs.FS, node int32, asked, id string) error {
	if d.Cluster == "" && asked != "" && asked != id {
		return fmt.Errorf("the metadata belongs to cluster %s, and the one asked for is %s", id, asked)
	}
	if err := d.CheckCluster(id); err != nil {
		return err
	}
	d.Cluster = id
	if d.Belonged && len(d.unproven) == 0 {
		return nil
	}
	img, err := retry.LoadImage(ctx, store)
	if err != nil {
		return fmt.Errorf("metadata: %w", err)
	}
	d.Replaced = !d.Belonged && img.Broker(node) != nil
	for _, dir := range d.unproven {
		topics, err := logdir.TopicsIn(files, dir)
		if err != nil {
			return fmt.Errorf("log.dirs: %w", err)
		}
		if !slices.ContainsFunc(topics, func(t storage.TopicID) bool { return img.TopicByID(metadata.ID(t)) != nil }) {
			return &Error{
				Dir: dir, Cause: "holds partitions, none of which this cluster knows, and does not prove that it is this node's",
				Way: "name another one in log.dirs, or move its partitions away",
			}
		}
	}
	return nil
}

// Mark notes in the metadata's directory whose it is.
func (d *Directories) Mark(node int32, log zerolog.Logger) {
	if d.Metadata == "" || d.within {
		return
	}
	want := logdir.Identity{ClusterID: d.Cluster, NodeID: node}
	if id, err := logdir.ReadIdentity(vfs.OS{}, d.Metadata); err == nil && id == want {
		return
	}
	if err := logdir.Format(vfs.OS{}, d.Metadata, want); err != nil {
		log.Warn().Err(err).Str("dir", d.Metadata).Msg("cannot write meta.properties in the metadata directory")
	}
}

// EtcdDir is where the embedded etcd keeps its data.
func EtcdDir(v *config.Values) string {
	if dir := v.String("metadata.etcd.data.dir"); dir != "" {
		return dir
	}
	dir := v.String("metadata.log.dir")
	if dir == "" {
		dir = v.LogDirs()[0]
	}
	return filepath.Join(dir, etcd.DirName)
}

// CheckBackup fails unless the directories are new or belong to the cluster of the backup at path.
func CheckBackup(v *config.Values, cluster, path string) error {
	d := Directories{Cluster: cluster, Source: path}
	dirs := append([]string{EtcdDir(v)}, v.LogDirs()...)
	if err := storage.CheckFormats(vfs.OS{}, dirs...); err != nil {
		return err
	}
	for _, dir := range dirs {
		found := logdir.Look(vfs.OS{}, dir)
		if found.Kafka != "" {
			return kafkasError(dir, found.Kafka)
		}
		if err := d.belongs(dir, found.Identity, v.NodeID()); err != nil {
			return err
		}
	}
	return nil
}
