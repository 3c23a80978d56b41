package storage

import (
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/storage/vfs"
)

// A log directory may hold what is nobody's log: ./data is a name that many projects use. So nothing is removed or renamed
// because of how its name ends. A log's directory has the whole name of one and files of one, and only these files are
// removed from it.

// parseAside splits the name of the directory of a log on its way out or in, which is <log>.<32 hex digits><suffix>. What it
// says of the log is cut where a file name could not hold all of it.
func parseAside(name string) (log, suffix string, ok bool) {
	i := strings.LastIndexByte(name, '.')
	if i <= 0 {
		return "", "", false
	}
	unique, suffix, _ := strings.Cut(name[i+1:], "-")
	log, suffix = name[:i], "-"+suffix
	hex := len(unique) == 32 && strings.Trim(unique, "0123456789abcdef") == ""
	if !hex || !slices.Contains([]string{deleteDirSuffix, strayDirSuffix, futureDirSuffix, draftDirSuffix}, suffix) {
		return "", "", false
	}
	_, whole := parseLogDir(log)
	return log, suffix, whole || len(name) == longestName
}

// longestName is how long the name of a file may be.
const longestName = 255

// isLogFile says whether a file in a log's directory is the log's, by its name.
func isLogFile(name string) bool {
	for _, suffix := range []string{deletedSuffix, cleanedSuffix, swapSuffix, tmpSuffix} {
		name = strings.TrimSuffix(name, suffix)
	}
	if slices.Contains([]string{partitionMetaFile, epochFile, compactionFile, savedOffsetsFile, movedToFile, movedFromFile}, name) {
		return true
	}
	_, suffix, ok := parseFileName(name)
	return ok && slices.Contains([]string{logSuffix, offsetsSuffix, timesSuffix, txnSuffix, snapshotSuffix, nextSuffix}, suffix)
}

// errNoLog says that a directory has the name of a log's and holds none.
var errNoLog = errors.New("storage: not the directory of a log")

// areLogs says whether these files of a directory make it a log's.
func areLogs(files []vfs.Info) bool {
	return slices.ContainsFunc(files, func(f vfs.Info) bool { return !f.Dir && isLogFile(f.Name) })
}

// isLog says whether there is a log in a directory. One that cannot be looked into may have one.
func isLog(fsys vfs.FS, dir string) bool {
	files, err := fsys.List(dir)
	return err != nil || areLogs(files)
}

// storedID returns the topic id of a log that is not loaded, or zero if that cannot be read.
func storedID(fsys vfs.FS, dir string) TopicID {
	name := path.Join(dir, partitionMetaFile)
	data, err := readFile(fsys, name, smallFileLimit)
	if err != nil {
		return TopicID{}
	}
	id, _ := parsePartitionMeta(name, data)
	return id
}

// logBehindLink returns the path of a log, in service or unmounted, to whose directory a symbolic link leads, or "". An operator may put
// another log in the place of a deleted one before the deleted one's link is removed.
func (m *Manager) logBehindLink(name string) string {
	link, err := m.opts.FS.Stat(name)
	if err != nil || !link.Link || link.File == (vfs.FileID{}) {
		return ""
	}
	logs, id := m.UnmountedLinks(), storedID(m.opts.FS, name)
	for _, l := range m.all() {
		if l.ID() == id { // so that the disks of other topics are not asked
			logs = append(logs, l.path)
		}
	}
	for _, log := range logs {
		if in, err := m.opts.FS.Stat(log); err == nil && in.File == link.File {
			return log
		}
	}
	return ""
}

// removeLog removes the directory of a log. Files in it that are no log's stay, and the directory with them: whole is false.
func removeLog(fsys vfs.FS, dir string) (whole bool, err error) {
	files, err := fsys.List(dir)
	if err != nil {
		return false, err
	}
	whole = true
	for _, f := range files {
		if f.Dir || !isLogFile(f.Name) {
			whole = false
			continue
		}
		if err := fsys.Remove(path.Join(dir, f.Name)); err != nil {
			return false, err
		}
	}
	if whole {
		err = fsys.Remove(dir)
	}
	return whole, err
}
