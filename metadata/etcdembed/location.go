package etcdembed

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/gregor-broker/gregor/internal/filemode"
	"github.com/gregor-broker/gregor/metadata/etcd"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// locationFile says where the member has last run. A copy of the directory has the original's file, which does not match.
func locationFile(dir string) string { return filepath.Join(etcd.MemberDir(dir), "location") }

// location names a directory during this boot of this machine, because a cloned machine looks like a rebooted one. The member's
// address is a part of it, because another cluster's files may be copied into the directory. So is the path, because the member
// may go on with a copy of a directory that was renamed. The result is empty except on Linux.
func location(dir, address string) string {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	info, err := vfs.OS{}.Stat(etcd.MemberDir(dir))
	if err != nil {
		return ""
	}
	path, err := filepath.Abs(dir)
	if err != nil {
		return ""
	}
	return fmt.Sprintf("%s %q %d:%d %s", address, path, info.File.Device, info.File.Inode, boot)
}

// noteLocation is called when the stored addresses are known to be those of this cluster. The file needs no fsync, because it is
// void after a reboot.
func noteLocation(o *Options) {
	if address := o.Members[o.Name]; address != "" {
		if err := os.WriteFile(locationFile(o.Dir), []byte(location(o.Dir, address)), filemode.PrivateFile); err != nil {
			o.Log.Debug().Err(err).Msg("cannot note the location of the metadata; at a new address, this controller will count as a copy")
		}
	}
}

// isOriginal says that the member has last run in this very directory, which is therefore no copy.
func isOriginal(o *Options, stored database) bool {
	noted, err := os.ReadFile(locationFile(o.Dir))
	return err == nil && len(noted) > 0 && slices.ContainsFunc(stored.members, func(m remoteMember) bool {
		return m.Name == o.Name && string(noted) == location(o.Dir, m.address())
	})
}
