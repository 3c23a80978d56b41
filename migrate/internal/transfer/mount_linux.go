package transfer

import "golang.org/x/sys/unix"

// mountID tells two mounts of one file system apart, such as two volumes of a container. It is 0 before Linux 5.8.
func mountID(path string) uint64 {
	var st unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_MNT_ID, &st) != nil {
		return 0
	}
	return st.Mnt_id
}
