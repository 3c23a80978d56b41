package logdir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/index"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// Foreign is a log directory of an Apache Kafka that is not running, as it can be taken over. Its files have the form of ours.
type Foreign struct {
	Dir string
	Identity
	// Version is that of meta.properties: 0 is of the time of ZooKeeper, -1 stands for none.
	Version int
	// Clean tells that the logs were closed in order, BrokerEpoch which epoch the broker had then, -1 where the marker does not
	// tell.
	Clean       bool
	BrokerEpoch int64
	Logs        []ForeignLog
	// Left are directories of replicas that are not taken over: deleted, set aside, or being copied from another directory.
	Left []string
	// offsets are those of the checkpoints, by file.
	offsets map[string]map[protocol.TopicPartition]int64
}

// ForeignLog is one replica.
type ForeignLog struct {
	protocol.TopicPartition
	ID    format.TopicID
	Files []ForeignFile
	// Old tells that there are batches of a format before v2.
	Old bool
	// Next is where a new segment begins, so that the last one is never appended to; 0: none does.
	Next int64
}

// ForeignFile is a file of a replica.
type ForeignFile struct {
	Name string
	Size int64
	// Sealed files are never written again, so that both can have the same.
	Sealed bool
	// Link tells that it is a symbolic link.
	Link bool
}

// smallSegment is the size up to which the last segment of a log is copied. A larger one is sealed.
const smallSegment = 1 << 20

// ReadForeign looks at a log directory. It reads the beginning and the end of each segment. While Kafka is running there is less
// to tell, and what is gone before it was looked at does not matter.
func ReadForeign(files vfs.FS, dir string, running bool) (*Foreign, error) {
	entries, err := files.List(dir)
	if err != nil {
		return nil, err
	}
	f := &Foreign{Dir: dir, Identity: Identity{NodeID: -1}, Version: -1, BrokerEpoch: -1, offsets: map[string]map[protocol.TopicPartition]int64{}}
	if p, _, err := ReadProperties(files, dir); err == nil {
		f.Identity, f.Version = p.Identity, p.Version
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, file := range []string{format.RecoveryPointFile, format.LogStartFile, format.HighWatermarkFile, format.CleanerFile} {
		name := path.Join(dir, file)
		// Kafka makes them without any contents.
		if in, err := files.Stat(name); err == nil && in.Size > 0 {
			if f.offsets[file], err = format.ReadOffsets(files, name); err != nil {
				return nil, err
			}
		}
	}
	for _, e := range entries {
		tp, ok := format.ParseLogDir(e.Name)
		switch {
		case e.Name == format.CleanShutdownFile:
			f.Clean = true
			data, err := format.ReadFile(files, path.Join(dir, e.Name), format.SmallFileLimit)
			if err != nil {
				return nil, err
			}
			marker, _ := format.ParseCleanShutdown(data) // before Kafka 3.7 the file is empty
			f.BrokerEpoch = marker.BrokerEpoch
		case e.Name == kraftLog, !isLogDir(e):
		case !ok, !format.IsLog(files, path.Join(dir, e.Name)):
			f.Left = append(f.Left, e.Name)
		default:
			l, err := readForeignLog(files, path.Join(dir, e.Name), tp, running)
			if running && errors.Is(err, fs.ErrNotExist) {
				continue
			}
			if err != nil {
				return nil, err
			}
			f.Logs = append(f.Logs, *l)
		}
	}
	return f, nil
}

func readForeignLog(files vfs.FS, dir string, tp protocol.TopicPartition, running bool) (*ForeignLog, error) {
	entries, err := files.List(dir)
	if err != nil {
		return nil, err
	}
	l := &ForeignLog{TopicPartition: tp}
	name := path.Join(dir, format.PartitionMetaFile)
	data, err := format.ReadFile(files, name, format.SmallFileLimit)
	if err == nil {
		l.ID, err = format.ParsePartitionMeta(name, data)
	}
	if err != nil {
		return nil, err
	}
	var last *foreignSegment
	for _, e := range entries {
		base, suffix, segments := format.ParseFileName(e.Name)
		switch {
		case e.Dir, strings.HasSuffix(e.Name, format.DeletedSuffix), strings.HasSuffix(e.Name, format.CleanedSuffix), strings.HasSuffix(e.Name, format.TmpSuffix):
			continue // Kafka would remove them
		case strings.HasSuffix(e.Name, format.SwapSuffix) && running:
			continue
		case strings.HasSuffix(e.Name, format.SwapSuffix):
			return nil, &format.CorruptError{File: path.Join(dir, e.Name), Reason: "a segment that was being replaced"}
		}
		l.Files = append(l.Files, ForeignFile{e.Name, e.Size, segments && suffix == format.LogSuffix, e.Link})
		if !segments || suffix != format.LogSuffix {
			continue
		}
		offsets := index.NewOffsets(&index.Env{Files: files}, path.Join(dir, format.FileName(base, format.OffsetsSuffix)))
		last = &foreignSegment{name: path.Join(dir, e.Name), base: base, size: e.Size, offsets: offsets}
		old, err := last.holdsOldFormat(files)
		if err != nil {
			return nil, err
		}
		l.Old = l.Old || old
	}
	if last == nil || l.Old {
		return l, nil
	}
	return l, l.planLastSegment(last, running)
}

// planLastSegment decides what to do with the last segment, to which Kafka would append.
func (l *ForeignLog) planLastSegment(last *foreignSegment, running bool) error {
	i := slices.IndexFunc(l.Files, func(f ForeignFile) bool { return f.Name == format.FileName(last.base, format.LogSuffix) })
	if running { // its end still moves
		l.Files[i].Sealed = l.Files[i].Size > smallSegment
		return nil
	}
	end, err := last.offsets.EndOfSegment(last.name, last.base, last.size)
	switch {
	case err != nil:
		return err
	case l.Files[i].Size <= smallSegment:
		l.Files[i].Sealed = false
	default:
		l.Next = end
	}
	return nil
}

type foreignSegment struct {
	name       string // of the log file
	base, size int64
	offsets    *index.Index
}

// holdsOldFormat looks at the first batch of a segment and at the last one that the index knows. All batches of a topic had one
// format at a time, and the older ones come first.
func (s *foreignSegment) holdsOldFormat(files vfs.FS) (bool, error) {
	if s.size == 0 {
		return false, nil
	}
	f, err := files.Open(s.name)
	if err != nil {
		return false, err
	}
	defer f.Close()
	positions := []int64{0}
	if last, err := s.offsets.Last(); err == nil && last != index.NoEntry {
		positions = append(positions, last.Value)
	}
	for _, pos := range positions {
		var head [protocol.BatchHeaderLen]byte
		n, err := f.ReadAt(head[:], pos)
		if err != nil && !errors.Is(err, io.EOF) {
			return false, err
		}
		if _, _, err := protocol.NextBatch(head[:n]); errors.Is(err, protocol.ErrBatchOldMagic) {
			return true, nil
		}
	}
	return false, nil
}

// importFile is in a log directory from the beginning to the end of an import.
const importFile = "import-unfinished"

// CanImport says why an import cannot go to a directory, nil if it can.
func CanImport(files vfs.FS, dir string) error {
	entries, err := files.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if len(entries) == 0 || slices.ContainsFunc(entries, func(e vfs.Info) bool { return e.Name == importFile }) {
		return nil
	}
	return fmt.Errorf("%s is not empty: if it is from an earlier import that you no longer need, remove it", dir)
}

// BeginImport makes a directory for logs that are taken over, and removes what an import left there that did not end.
func BeginImport(files vfs.FS, dir string) error {
	if err := Make(files, dir); err != nil {
		return err
	}
	entries, err := files.List(dir)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(entries, func(e vfs.Info) bool { return e.Name == importFile }) {
		for _, e := range entries {
			if e.Name == importFile {
				continue
			}
			if err := files.RemoveAll(path.Join(dir, e.Name)); err != nil {
				return err
			}
		}
	}
	return vfs.WriteFileAtomic(files, path.Join(dir, importFile), nil)
}

// FinishImport makes directories into which the logs of others were brought, in the same order, those of a node that was stopped
// in order with this broker epoch.
func FinishImport(files vfs.FS, from []*Foreign, to []string, id Identity, epoch int64) error {
	p := Properties{Identity: id, Version: 1, Marked: true}
	var names []string
	for range to {
		own, err := NewID()
		if err != nil {
			return err
		}
		p.Siblings, names = append(p.Siblings, own), append(names, own.String())
	}
	for i, f := range from {
		if err := f.finish(files, to[i]); err != nil {
			return err
		}
		if err := vfs.WriteFileAtomic(files, path.Join(to[i], format.CleanShutdownFile), format.EncodeCleanShutdown(format.CleanShutdown{BrokerEpoch: epoch, Directories: names})); err != nil {
			return err
		}
		p.ID = p.Siblings[i]
		if err := p.Write(files, to[i]); err != nil {
			return err
		}
	}
	for _, dir := range to {
		if err := EndImport(files, dir); err != nil {
			return err
		}
	}
	return nil
}

// EndImport says that all is in a directory that was to come.
func EndImport(files vfs.FS, dir string) error {
	return vfs.RemoveDurably(files, path.Join(dir, importFile))
}

// finish writes what Kafka knew of the logs beside them, and the segments that begin.
func (f *Foreign) finish(files vfs.FS, to string) error {
	taken := map[protocol.TopicPartition]bool{}
	for _, l := range f.Logs {
		taken[l.TopicPartition] = true
		if l.Next == 0 {
			continue
		}
		next, err := files.Create(path.Join(to, l.TopicPartition.String(), format.FileName(l.Next, format.LogSuffix)))
		if err != nil {
			return err
		}
		if err := next.Close(); err != nil {
			return err
		}
	}
	for file, offsets := range f.offsets {
		maps.DeleteFunc(offsets, func(tp protocol.TopicPartition, _ int64) bool { return !taken[tp] })
		if err := vfs.WriteFileAtomic(files, path.Join(to, file), format.EncodeOffsets(offsets)); err != nil {
			return err
		}
	}
	return nil
}
