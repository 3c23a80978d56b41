package migrate

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata/kraft"
	"github.com/gregor-broker/gregor/migrate/internal/transfer"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/logdir"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// Options say what is to be taken over.
type Options struct {
	// Config is the configuration of Kafka's node.
	Config *config.Values
	// To are the new directories: one for each that Kafka has, or one for all of them. Empty: beside Kafka's.
	To []string
	// DryRun allows to look at a Kafka that is running, of which no more than that can be done.
	DryRun bool
}

// Plan is what was found, and what will be done.
type Plan struct {
	NodeID    int32
	ClusterID string
	// Running tells that Kafka is.
	Running bool
	// Moves has one for each log directory, and then one for the directory of the metadata, if that is none of them.
	Moves []Move
	// State is the metadata as far as this node has it; nil where it has none.
	State *kraft.State
	// Dropped are configurations of topics that no release of gregor knows, which Kafka 4 ignores.
	Dropped []string
	// Idle are dynamic settings of brokers that are left out because Kafka did not apply them.
	Idle []string

	config      *config.Values
	metadataDir string
	epoch       int64
	locks       locks
}

// Move is one directory.
type Move struct {
	From, To string
	// Logs is what is in it, nil in a directory that is only for the metadata.
	Logs *logdir.Foreign
	// Linked and Copied are how many bytes get a second name, and how many are copied.
	Linked, Copied int64
	// links tells that both are on one file system.
	links bool
	// apart are the replicas whose directories are links to another file system.
	apart map[storage.TopicPartition]bool
}

// linkable says whether the files of a replica can get a second name.
func (m *Move) linkable(l *logdir.ForeignLog) bool { return m.links && !m.apart[l.TopicPartition] }

// Look finds out what there is. The directories are locked until the plan is closed, so that Kafka cannot be started meanwhile.
// An error says why they cannot be taken over.
func Look(o Options) (*Plan, error) {
	p := &Plan{NodeID: o.Config.NodeID(), config: o.Config}
	if err := p.look(o); err != nil {
		return nil, errors.Join(explain(err), p.Close())
	}
	return p, nil
}

// Close unlocks Kafka's directories.
func (p *Plan) Close() error { return p.locks.release() }

func (p *Plan) look(o Options) error {
	dirs := slices.Clone(o.Config.LogDirs())
	logs := len(dirs)
	metadataDir := dirs[0]
	if dir := o.Config.String("metadata.log.dir"); dir != "" {
		metadataDir = dir
		if !slices.ContainsFunc(dirs, func(d string) bool { return filepath.Clean(d) == filepath.Clean(dir) }) {
			dirs = append(dirs, dir)
		}
	}
	for i := range dirs {
		var err error
		if dirs[i], err = filepath.Abs(dirs[i]); err != nil {
			return err
		}
	}
	to, err := transfer.Targets(dirs, o.To, "gregor")
	if err != nil {
		return err
	}
	for i, dir := range dirs {
		m := Move{From: dir, To: to[i]}
		err := p.locks.take(dir)
		if p.Running = p.Running || errors.Is(err, errInUse); err != nil && (!errors.Is(err, errInUse) || !o.DryRun) {
			return err
		}
		f, err := logdir.ReadForeign(vfs.Foreign{}, dir, p.Running)
		if errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("there is no Apache Kafka: %w", err)
		}
		if errors.Is(err, fs.ErrPermission) {
			return err
		}
		if err != nil {
			return fmt.Errorf("%s needs Kafka's recovery, or is damaged: start Kafka once more and stop it in order: %w", dir, err)
		}
		if i < logs {
			m.Logs = f
		}
		if err := p.belongs(f); err != nil {
			return err
		}
		if o.Config.String("metadata.log.dir") != "" && p.controls() && filepath.Clean(dir) == absolute(metadataDir) {
			p.metadataDir = m.To
		}
		p.Moves = append(p.Moves, m)
	}
	if err := p.readMetadata(metadataDir); err != nil {
		return err
	}
	if err := p.checkImportable(); err != nil {
		return err
	}
	if err := p.measure(len(o.To) > 0); err != nil || p.Running {
		return err // files of a Kafka that runs come and go
	}
	return p.checkPermissions()
}

func absolute(dir string) string {
	if abs, err := filepath.Abs(dir); err == nil {
		return abs
	}
	return filepath.Clean(dir)
}

// belongs checks that a directory is this node's.
func (p *Plan) belongs(f *logdir.Foreign) error {
	switch {
	case f.Version == 0 && !p.config.IsSet("process.roles"): // a cluster that has left ZooKeeper keeps the version
		return fmt.Errorf("%s is of a Kafka with ZooKeeper: migrate that to KRaft first, with Kafka 3.9", f.Dir)
	case f.Version < 0:
		return fmt.Errorf("%s is no log directory of an Apache Kafka: it has no meta.properties", f.Dir)
	case f.NodeID >= 0 && f.NodeID != p.NodeID:
		return fmt.Errorf("%s belongs to node %d, and the configuration is that of node %d", f.Dir, f.NodeID, p.NodeID)
	case p.ClusterID != "" && f.ClusterID != "" && f.ClusterID != p.ClusterID:
		return fmt.Errorf("%s belongs to cluster %s, and %s to cluster %s", f.Dir, f.ClusterID, p.Moves[0].From, p.ClusterID)
	}
	if f.ClusterID != "" {
		p.ClusterID = f.ClusterID
	}
	return nil
}

// checkImportable returns an error that lists what cannot be imported.
func (p *Plan) checkImportable() error {
	var problems []error
	var old []string
	for _, m := range p.Moves {
		if m.Logs == nil || len(m.Logs.Logs) == 0 {
			continue
		}
		if !m.Logs.Clean && !p.Running {
			problems = append(problems, fmt.Errorf("%s was not closed in order: start Kafka once more, stop it with SIGTERM, and wait until the process has ended", m.From))
		}
		for _, l := range m.Logs.Logs {
			if l.Old && !slices.Contains(old, l.Topic) {
				old = append(old, l.Topic)
			}
		}
	}
	if len(old) > 0 {
		slices.Sort(old)
		problems = append(problems, fmt.Errorf("these topics have records in a format of before Kafka 0.11, which gregor does not read: %s. Copy them to new topics, or wait until retention has removed the records", transfer.List(old)))
	}
	problems = append(problems, p.metadataProblems()...)
	for i, m := range p.Moves {
		if slices.ContainsFunc(p.Moves[:i], func(o Move) bool { return o.To == m.To }) || slices.ContainsFunc(p.Moves, func(o Move) bool { return transfer.Inside(m.To, o.From) }) {
			problems = append(problems, fmt.Errorf("%s is not a directory of its own", m.To))
		}
		if err := logdir.CanImport(vfs.OS{}, m.To); err != nil {
			problems = append(problems, err)
		}
	}
	return errors.Join(problems...)
}

// controls tells whether this node keeps the metadata of the cluster.
func (p *Plan) controls() bool { return p.config.HasRole("controller") }

func (p *Plan) metadataProblems() (problems []error) {
	if p.State == nil {
		return nil
	}
	if p.State.Migrating() {
		problems = append(problems, errors.New("the cluster is still on its way from ZooKeeper: finish that first"))
	}
	if tiered := p.tiered(); len(tiered) > 0 {
		problems = append(problems, fmt.Errorf("these topics have records in tiered storage, which gregor import cannot read: %s. Copy them with gregor follow instead. Or set remote.log.copy.disable=true, which keeps new records here. When retention has removed the others, set remote.storage.enable=false with remote.log.delete.on.disable=true", transfer.List(tiered)))
	}
	if settings := p.placeholders(); len(settings) > 0 {
		problems = append(problems, fmt.Errorf("these dynamic settings have placeholders, which gregor resolves only in a node's file: %s. While Kafka runs, give them their values with kafka-configs.sh, or move them to the files", transfer.List(settings)))
	}
	if err := p.State.CheckFeatures(); err != nil {
		return append(problems, err)
	}
	if p.controls() {
		if err := node.CanInherit(p.config, p.ClusterID, p.State); err != nil {
			problems = append(problems, fmt.Errorf("the metadata is invalid: %w", err))
		}
	}
	return problems
}

// MetadataDir is the new directory of the metadata, "" where it is the first log directory.
func (p *Plan) MetadataDir() string { return p.metadataDir }
