package format

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// Names of the small files, as Kafka's.
const (
	RecoveryPointFile  = "recovery-point-offset-checkpoint"
	LogStartFile       = "log-start-offset-checkpoint"
	HighWatermarkFile  = "replication-offset-checkpoint"
	CleanerFile        = "cleaner-offset-checkpoint"
	CleanShutdownFile  = ".kafka_cleanshutdown"
	MetaPropertiesFile = "meta.properties"
	LockFile           = ".lock"
	EpochFile          = "leader-epoch-checkpoint"
	PartitionMetaFile  = "partition.metadata"
)

// Names of the small files that only gregor keeps in the directory of a log.
const (
	CompactionFile   = "gregor.compaction"
	SavedOffsetsFile = "gregor.offsets"
	MovedToFile      = "moved-to"
	MovedFromFile    = "moved-from"
)

// Suffixes of the files of a log's directory, as Kafka's; NextSuffix is ours.
const (
	LogSuffix      = ".log"
	OffsetsSuffix  = ".index"
	TimesSuffix    = ".timeindex"
	TxnSuffix      = ".txnindex"
	SnapshotSuffix = ".snapshot"
	DeletedSuffix  = ".deleted"    // to be removed after file.delete.delay.ms
	CleanedSuffix  = ".cleaned"    // being written by a replacement; removed at load
	SwapSuffix     = ".swap"       // complete replacement; finished at load
	TmpSuffix      = vfs.TmpSuffix // will be renamed when it is complete; removed at load
	NextSuffix     = ".next"       // a segment that has not got its name yet
)

// FileName is the zero-padded name of a segment's file.
func FileName(offset int64, suffix string) string {
	return fmt.Sprintf("%020d%s", offset, suffix)
}

// ParseFileName splits a file name into offset and suffix.
func ParseFileName(name string) (offset int64, suffix string, ok bool) {
	digits, _, found := strings.Cut(name, ".")
	if !found || len(digits) != 20 {
		return 0, "", false
	}
	offset, err := strconv.ParseInt(digits, 10, 64)
	if err != nil || offset < 0 {
		return 0, "", false
	}
	return offset, name[len(digits):], true
}

// IsLogFile says whether a file in a log's directory is the log's, by its name.
func IsLogFile(name string) bool {
	for _, suffix := range []string{DeletedSuffix, CleanedSuffix, SwapSuffix, TmpSuffix} {
		name = strings.TrimSuffix(name, suffix)
	}
	if slices.Contains([]string{PartitionMetaFile, EpochFile, CompactionFile, SavedOffsetsFile, MovedToFile, MovedFromFile}, name) {
		return true
	}
	_, suffix, ok := ParseFileName(name)
	return ok && slices.Contains([]string{LogSuffix, OffsetsSuffix, TimesSuffix, TxnSuffix, SnapshotSuffix, NextSuffix}, suffix)
}

// HasLogFile says whether these files of a directory make it a log's.
func HasLogFile(files []vfs.Info) bool {
	return slices.ContainsFunc(files, func(f vfs.Info) bool { return !f.Dir && IsLogFile(f.Name) })
}

// IsLog says whether there is a log in a directory. One that cannot be looked into may have one.
func IsLog(fsys vfs.FS, dir string) bool {
	files, err := fsys.List(dir)
	return err != nil || HasLogFile(files)
}

const (
	DeleteDirSuffix = "-delete"
	StrayDirSuffix  = "-stray"
	FutureDirSuffix = "-future"
	DraftDirSuffix  = "-draft"
)

// ParseLogDir splits the name of a log's directory. Names of logs on their way out or in are not ok.
func ParseLogDir(name string) (protocol.TopicPartition, bool) {
	for _, suffix := range []string{DeleteDirSuffix, StrayDirSuffix, FutureDirSuffix} {
		if strings.HasSuffix(name, suffix) {
			return protocol.TopicPartition{}, false
		}
	}
	i := strings.LastIndexByte(name, '-')
	if i <= 0 {
		return protocol.TopicPartition{}, false
	}
	n, err := strconv.ParseInt(name[i+1:], 10, 32)
	if err != nil || n < 0 || name[i+1:] != strconv.FormatInt(n, 10) {
		return protocol.TopicPartition{}, false
	}
	return protocol.TopicPartition{Topic: name[:i], Partition: int32(n)}, true
}

// A log directory may hold what is nobody's log: ./data is a name that many projects use. So nothing is removed or renamed
// because of how its name ends. A log's directory has the whole name of one and files of one, and only these files are
// removed from it.

// ParseAside splits the name of the directory of a log on its way out or in, which is <log>.<32 hex digits><suffix>. What it
// says of the log is cut where a file name could not hold all of it.
func ParseAside(name string) (log, suffix string, ok bool) {
	i := strings.LastIndexByte(name, '.')
	if i <= 0 {
		return "", "", false
	}
	unique, suffix, _ := strings.Cut(name[i+1:], "-")
	log, suffix = name[:i], "-"+suffix
	hex := len(unique) == 32 && strings.Trim(unique, "0123456789abcdef") == ""
	if !hex || !slices.Contains([]string{DeleteDirSuffix, StrayDirSuffix, FutureDirSuffix, DraftDirSuffix}, suffix) {
		return "", "", false
	}
	_, whole := ParseLogDir(log)
	return log, suffix, whole || len(name) == LongestName
}

// LongestName is how long the name of a file may be.
const LongestName = 255
