package logdir

import (
	"errors"
	"io"
	"io/fs"
	"path"
	"slices"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// Survey is what a log directory looks like from outside. Nothing in it was changed to find out.
type Survey struct {
	Dir string
	// Err says why the directory cannot be looked at. A directory that is not there is no error.
	Err error
	// Identity is what meta.properties says. Formatted tells that there is one which makes sense, Garbled why one does not.
	Identity
	Formatted bool
	Garbled   error
	// Kafka names what only a directory of Apache Kafka has, "" where there is nothing of the kind.
	Kafka string
	// Odd reports that the directory has partitions, and that meta.properties is not as gregor writes it: Apache Kafka
	// wrote the file, or an operator wrote it by hand.
	Odd bool
	// Unfinished tells that an import did not come to its end here.
	Unfinished bool
	// Logs tells that there are directories of partitions, Ours that a gregor has served from this directory. Either way the
	// node was part of a cluster, whose metadata is somewhere.
	Logs, Ours bool
}

// Look surveys a log directory.
func Look(files vfs.FS, dir string) Survey {
	s := Survey{Dir: dir, Identity: Identity{NodeID: -1}}
	entries, err := files.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return s
	}
	if err != nil {
		s.Err = err
		return s
	}
	has := func(name string) bool {
		return slices.ContainsFunc(entries, func(e vfs.Info) bool { return e.Name == name })
	}
	s.Logs = slices.ContainsFunc(entries, func(e vfs.Info) bool { return isLogDir(e) && format.IsLog(files, path.Join(dir, e.Name)) })
	p, data, err := ReadProperties(files, dir)
	var corrupt *format.CorruptError
	switch {
	case err == nil:
		s.Formatted, s.Identity = true, p.Identity
	case errors.As(err, &corrupt):
		s.Garbled = err
	case !errors.Is(err, fs.ErrNotExist):
		s.Err = err
		return s
	}
	s.Ours, s.Unfinished = p.Marked || has(processesFile), has(importFile)
	switch {
	case s.Ours:
	case has(kraftLog):
		s.Kafka = kraftLog
	case s.Formatted && p.Version == 0:
		s.Kafka = format.MetaPropertiesFile + " of version 0"
	default:
		s.Odd = s.Formatted && s.Logs && !writtenByGregor(data)
	}
	return s
}

// isLogDir says whether a directory has the name of a log's, also of one on its way in or out.
func isLogDir(e vfs.Info) bool {
	_, _, aside := format.ParseAside(e.Name)
	_, ok := format.ParseLogDir(e.Name)
	return e.Dir && (ok || aside)
}

// Claim locks, for Options.Locks, a log directory that has a lock file and so may be known to other processes. A directory
// without a lock file has no owner yet and is left unchanged: the returned lock is nil.
func Claim(files vfs.FS, dir string) (io.Closer, error) {
	name := path.Join(dir, format.LockFile)
	if _, err := files.Stat(name); err != nil {
		return nil, nil //nolint:nilerr,nilnil // Open says what is wrong with the directory
	}
	lock, err := files.Lock(name)
	if err != nil && !errors.Is(err, vfs.ErrLocked) {
		return nil, nil //nolint:nilnil // as above
	}
	return lock, err
}

// Lock locks a directory for this process, and makes it if need be.
func Lock(files vfs.FS, dir string) (io.Closer, error) {
	if err := vfs.MakeLogDir(files, dir); err != nil {
		return nil, err
	}
	return files.Lock(path.Join(dir, format.LockFile))
}

// TopicsIn lists the ids of the topics whose logs are in a directory. Nothing is changed to find out.
func TopicsIn(files vfs.FS, dir string) ([]format.TopicID, error) {
	entries, err := files.List(dir)
	if err != nil {
		return nil, err
	}
	var ids []format.TopicID
	for _, e := range entries {
		if _, ok := format.ParseLogDir(e.Name); !ok || !e.Dir {
			continue
		}
		name := path.Join(dir, e.Name, format.PartitionMetaFile)
		var id format.TopicID // zero where it cannot be read: no topic has that
		if data, err := format.ReadFile(files, name, format.SmallFileLimit); err == nil {
			id, _ = format.ParsePartitionMeta(name, data)
		}
		ids = append(ids, id)
	}
	return ids, nil
}

// kraftLog is where Apache Kafka keeps the metadata of a cluster without ZooKeeper.
const kraftLog = "__cluster_metadata-0"
