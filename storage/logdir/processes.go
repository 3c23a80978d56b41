package logdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

const (
	processesFile = "gregor.processes"
	// keptProcesses bounds the list: of a process that came before so many others nobody remembers anything.
	keptProcesses = 16
)

// TakeOver notes in a log directory, whose lock the caller holds, that this process works with it, and returns the ids of the
// last processes that held the same lock before, oldest first. They are dead. An id has no white space in it.
//
// A copy of a directory has a lock of its own, which proves nothing about the process that uses the original. So the list
// begins anew in a copy, and also after a reboot, because a cloned machine looks like a rebooted one.
func TakeOver(files vfs.FS, dir, id string) (former []string, err error) {
	info, err := files.Stat(dir)
	if err != nil {
		return nil, err
	}
	// Older releases skip this last line, because it is no id.
	lock := fmt.Sprintf("lock=%08x:%d:%d\n", machineBoot(), info.File.Device, info.File.Inode)
	name := path.Join(dir, processesFile)
	data, err := format.ReadFile(files, name, format.SmallFileLimit)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if ids, sameLock := strings.CutSuffix(string(data), lock); sameLock {
		former = strings.Fields(ids)
		former = former[max(0, len(former)-keptProcesses):]
	}
	return former, vfs.WriteFileAtomic(files, name, []byte(strings.Join(append(slices.Clip(former), id, lock), "\n")))
}

// machineBoot is a hash of Linux's id for this boot of the machine. Other systems get the same value after each boot.
func machineBoot() uint32 {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return format.Checksum(id)
}
