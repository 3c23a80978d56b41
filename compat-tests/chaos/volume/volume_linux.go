// Package volume gives each broker a disk of its own that can become full and
// that can fail: an ext4, XFS or btrfs file system in a file, mounted by a
// loop device. It needs Linux and root.
//
// A disk that fails is shut down as ext4's own crash tests do it: from then on
// every call on it is answered with EIO, and what was not synced to it is lost,
// as when its power is cut. Under btrfs, the loop device fails instead.
// Restore makes the disk sound again.
package volume

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Volume is one mounted file system. It is not for concurrent use.
type Volume struct {
	fs         FileSystem
	image, dir string
}

// ballast is the file that fills a volume.
const ballast = ".ballast"

// Supported says why this machine cannot do it, nil if it can.
func Supported() error {
	if os.Geteuid() != 0 {
		return errors.New("volumes need root")
	}
	for _, program := range []string{"mkfs.ext4", "mount", "umount"} {
		if _, err := exec.LookPath(program); err != nil {
			return err
		}
	}
	return nil
}

// FileSystem is the suffix of the program that makes it, such as mkfs.ext4.
type FileSystem string

// The file systems.
const (
	Ext4  FileSystem = "ext4"
	XFS   FileSystem = "xfs"
	Btrfs FileSystem = "btrfs"
)

// Ext4 keeps nothing back for root, who runs the brokers here.
var mkfsOptions = map[FileSystem][]string{Ext4: {"-q", "-F", "-m", "0"}, XFS: {"-q", "-f"}, Btrfs: {"-q", "-f"}}

// New makes an ext4 volume of a size in bytes in the file image and mounts it at dir.
func New(image, dir string, size int64) (*Volume, error) { return NewWith(Ext4, image, dir, size) }

// NewWith is New with another file system.
func NewWith(fs FileSystem, image, dir string, size int64) (*Volume, error) {
	f, err := os.Create(image)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(f.Truncate(size), f.Close()); err != nil {
		return nil, err
	}
	v := &Volume{fs: fs, image: image, dir: dir}
	if err := v.format(); err != nil {
		return nil, err
	}
	// Kafka takes every directory among its logs for a partition.
	return v, os.RemoveAll(filepath.Join(dir, "lost+found"))
}

// format makes the file system in the image, and mounts it.
func (v *Volume) format() error {
	if err := run("mkfs."+string(v.fs), slices.Concat(mkfsOptions[v.fs], []string{v.image})...); err != nil {
		return err
	}
	if err := os.MkdirAll(v.dir, 0o755); err != nil {
		return err
	}
	return v.mount()
}

func (v *Volume) mount() error { return run("mount", "-o", "loop", v.image, v.dir) }

// Fill takes all free space.
func (v *Volume) Fill() error {
	f, err := os.OpenFile(filepath.Join(v.dir, ballast), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	// Reserved, not written: that takes no time.
	end, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	for size := int64(256 << 20); size >= 4096; {
		switch err := syscall.Fallocate(int(f.Fd()), 0, end, size); {
		case errors.Is(err, syscall.ENOSPC):
			size /= 2
		case errors.Is(err, syscall.EINTR):
		case err != nil:
			return err
		default:
			end += size
		}
	}
	return nil
}

// Free ends Fill.
func (v *Volume) Free() error {
	if err := os.Remove(filepath.Join(v.dir, ballast)); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// The request to shut down, which XFS knows too, without writing what is in memory.
const (
	shutdown        = 0x8004587d // _IOR('X', 125, __u32)
	withoutFlushing = 2
)

// Fail breaks the disk: every call on it answers EIO, and what was not synced
// is lost.
func (v *Volume) Fail() error {
	if v.fs == Btrfs { // most kernels cannot shut btrfs down
		return v.failDevice()
	}
	return v.control(shutdown, withoutFlushing)
}

// failDevice shrinks the volume's loop device to one block, so that it fails every request of the file system. Calls that only need the
// page cache still succeed. The next mount gets a new device.
func (v *Volume) failDevice() error {
	name, err := exec.Command("losetup", "--noheadings", "--output", "NAME", "--associated", v.image).Output()
	if err != nil {
		return fmt.Errorf("the loop device of %s: %w", v.image, err)
	}
	device, err := os.Open(strings.TrimSpace(string(name)))
	if err != nil {
		return fmt.Errorf("the loop device of %s: %w", v.image, err)
	}
	defer device.Close()
	status, err := unix.IoctlLoopGetStatus64(int(device.Fd()))
	if err != nil {
		return err
	}
	status.Sizelimit = 4096
	return unix.IoctlLoopSetStatus64(int(device.Fd()), status)
}

// The requests that fsfreeze makes.
const (
	freeze = 0xc0045877 // _IOWR('X', 119, int)
	thaw   = 0xc0045878
)

// Stall makes every write to the disk hang until Resume. A process that hangs there cannot be killed.
func (v *Volume) Stall() error { return v.control(freeze, 0) }

// Resume ends Stall.
func (v *Volume) Resume() error { return v.control(thaw, 0) }

// control makes a request of the volume's file system, and never of the file system around it.
func (v *Volume) control(request uintptr, argument uint32) error {
	d, err := os.Open(v.dir)
	if err != nil {
		return err
	}
	defer d.Close()
	var own, around syscall.Stat_t
	if err := errors.Join(syscall.Fstat(int(d.Fd()), &own), syscall.Stat(filepath.Dir(v.dir), &around)); err != nil {
		return err
	}
	if own.Dev == around.Dev {
		return fmt.Errorf("%s is not mounted", v.dir)
	}
	if _, _, errno := syscall.Syscall(syscall.SYS_IOCTL, d.Fd(), request, uintptr(unsafe.Pointer(&argument))); errno != 0 {
		return fmt.Errorf("request %#x to the file system at %s: %w", request, v.dir, errno)
	}
	return nil
}

// Restore ends Fail. No process may have a file of the volume open.
func (v *Volume) Restore() error {
	if err := run("umount", v.dir); err != nil {
		return err
	}
	// A mount namespace that was created meanwhile has a copy of the mount, which keeps the failed file system alive. The removal of the mount
	// point ends those copies.
	if os.Remove(v.dir) == nil {
		if err := os.Mkdir(v.dir, 0o755); err != nil {
			return err
		}
	}
	return v.mount()
}

// Close unmounts the volume and deletes its image.
func (v *Volume) Close() error { return errors.Join(run("umount", v.dir), os.Remove(v.image)) }

func run(name string, args ...string) error {
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}
