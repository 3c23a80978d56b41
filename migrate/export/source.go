package export

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/migrate/export/properties"
	"github.com/gregor-broker/gregor/migrate/internal/transfer"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/logdir"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// This file only reads gregor's directories.

const lockFile = ".lock"

// sources returns the directories that gregor writes. They need not exist.
func (e *exporter) sources() (dirs []string) {
	for _, dir := range append([]string{node.MetadataDir(e.Config)}, e.Config.LogDirs()...) {
		dirs = append(dirs, realPath(dir))
	}
	slices.Sort(dirs)
	return slices.Compact(dirs)
}

// lock keeps gregor and other exports from starting.
func (e *exporter) lock() error {
	for _, dir := range e.sources() {
		name := filepath.Join(dir, lockFile)
		f, err := os.OpenFile(name, os.O_RDWR, 0) // NFS locks only files that are open for writing
		if err != nil {
			f, err = os.Open(name)
		}
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return err
		}
		e.locks = append(e.locks, f)
		if e.running, err = transfer.LockAsGregor(f); e.running {
			return fmt.Errorf("%s is in use by gregor or by another export. Stop gregor on all nodes first", dir)
		} else if err != nil {
			return fmt.Errorf("lock %s: %w", name, err)
		}
	}
	return nil
}

func (e *exporter) unlock() {
	for _, f := range e.locks {
		f.Close()
	}
	e.locks = nil
}

// sourceDigest changes whenever gregor starts, because each start writes a lock file, and with any other file beside a lock file.
// It does not change with the export's own marker.
func (e *exporter) sourceDigest() (string, error) {
	sum := sha256.New()
	sources := e.sources()
	for _, dir := range sources {
		entries, err := vfs.OS{}.List(dir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
		for _, entry := range entries {
			if !addedToSources(entry.Name) && !slices.Contains(sources, filepath.Join(dir, entry.Name)) {
				fmt.Fprintln(sum, dir, entry.Name, entry.Size, entry.ModTime.UnixNano())
			}
		}
	}
	return fmt.Sprintf("%x", sum.Sum(nil)), nil
}

// inspect begins the node's report. Until clone has recovered the logs, the replicas have only their names and first segments.
func (e *exporter) inspect(ctx context.Context) (r *report, err error) {
	v := e.Config
	if err := e.findDirectories(); err != nil {
		return nil, err
	}
	r = &report{
		ID: rand.Text(), Node: v.NodeID(), Broker: v.HasRole("broker"), Controller: v.HasRole("controller"),
		TopicDefaults: properties.TopicDefaults(v), Dirs: e.dirs, PreparedMs: time.Now().UnixMilli(),
	}
	for i, d := range e.dirs {
		if !d.HasLogs || !r.Broker {
			continue
		}
		if err := errors.Join(r.identify(d.From), e.listLogs(r, i)); err != nil {
			return nil, err
		}
	}
	if r.Voter, err = properties.Voter(v); err != nil {
		return nil, err
	}
	if err := e.readMetadata(ctx, r); err != nil {
		return nil, fmt.Errorf("cannot read the metadata, so name a backup of it with --metadata: %w", err)
	}
	r.Source, err = e.sourceDigest()
	return r, err
}

func (e *exporter) findDirectories() (err error) {
	from := slices.Clone(e.Config.LogDirs())
	logs, withMetadata := len(from), 0
	if dir := e.Config.String("metadata.log.dir"); dir != "" && !e.Config.HasRole("broker") {
		from = []string{dir}
	} else if dir != "" && exists(dir) {
		withMetadata = slices.IndexFunc(from, func(log string) bool { return realPath(log) == realPath(dir) })
		if withMetadata < 0 {
			withMetadata = len(from)
			from = append(from, dir)
		}
	}
	for i := range from {
		if from[i], err = filepath.Abs(from[i]); err != nil {
			return err
		}
	}
	to, err := transfer.Targets(from, e.To, "Kafka")
	for i := range to {
		e.dirs = append(e.dirs, directory{From: from[i], To: to[i], HasLogs: i < logs, HasMetadata: i == withMetadata})
	}
	return err
}

// identify checks that a log directory is this node's, and notes its cluster.
func (r *report) identify(dir string) error {
	switch s := logdir.Look(vfs.Foreign{}, dir); {
	case s.Err != nil, s.Garbled != nil:
		return errors.Join(s.Err, s.Garbled)
	case s.Kafka != "":
		return fmt.Errorf("%s is a directory of Apache Kafka. Name the configuration with which gregor runs", dir)
	case !s.Formatted || s.Unfinished:
		return fmt.Errorf("%s is not a log directory of gregor. Mount its disk, or correct log.dirs", dir)
	case s.NodeID >= 0 && s.NodeID != r.Node:
		return fmt.Errorf("%s belongs to node %d, and the configuration is that of node %d", dir, s.NodeID, r.Node)
	case r.Cluster != "" && r.Cluster != s.ClusterID:
		return fmt.Errorf("%s belongs to cluster %s, and another log directory to cluster %s", dir, s.ClusterID, r.Cluster)
	default:
		r.Cluster = s.ClusterID
		return nil
	}
}

// logName does not match deleted logs, strays, drafts and future replicas.
var logName = regexp.MustCompile(`^(.+)-(0|[1-9][0-9]{0,8})$`)

func (e *exporter) listLogs(r *report, index int) error {
	d := &e.dirs[index]
	d.logs = map[storage.TopicPartition][]vfs.Info{}
	entries, err := vfs.OS{}.List(d.From)
	for _, entry := range entries {
		if strings.HasSuffix(entry.Name, "-stray") {
			e.say("warning: %s has records that were set aside, and is not exported.", filepath.Join(d.From, entry.Name))
		}
		match := logName.FindStringSubmatch(entry.Name)
		if match == nil || !entry.Dir || entry.Name == kraftDir { // Kafka creates its metadata log before it fails on the directory
			continue
		}
		files, err := vfs.OS{}.List(filepath.Join(d.From, entry.Name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // a running gregor deletes logs
			return err
		}
		partition, _ := strconv.Atoi(match[2]) // the pattern admits only numbers
		l := &replica{TopicPartition: storage.TopicPartition{Topic: match[1], Partition: int32(partition)}, Dir: index}
		if segments := segmentsOf(files); len(segments) > 0 {
			l.Start = segments[0].base
		}
		d.logs[l.TopicPartition] = slices.DeleteFunc(files, func(f vfs.Info) bool { return f.Dir || strings.HasSuffix(f.Name, ".deleted") })
		r.Replicas = append(r.Replicas, l)
	}
	return err
}
