package brokers

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/compat-tests/harness"
)

const (
	DiskLatency = time.Millisecond
	DiskIOPS    = 3000
)

// Disk is a modelled disk with ext4 at dir. The program in disk/ serves it.
type Disk struct {
	Dir string
	Cmd *exec.Cmd
	In  io.WriteCloser
	Out *bufio.Reader
}

// DiskObstacle says why this process cannot have a modelled disk, or returns nil.
func DiskObstacle() error {
	var capabilities [2]unix.CapUserData
	err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &capabilities[0])
	if err != nil || os.Geteuid() != 0 || capabilities[0].Effective&(1<<unix.CAP_SYS_ADMIN) == 0 {
		return errors.New("the modelled disk needs root, with the right to mount (CAP_SYS_ADMIN)")
	}
	for _, device := range []string{"/dev/fuse", "/dev/loop-control"} {
		f, err := os.OpenFile(device, os.O_RDWR, 0)
		if err != nil {
			return fmt.Errorf("the modelled disk needs %s: %w", device, err)
		}
		f.Close()
	}
	for _, program := range []string{"losetup", "mkfs.ext4", "mount", "umount"} {
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Errorf("the modelled disk needs %s: %w", program, err)
		}
	}
	return nil
}

// Stop returns when the mount and the loop device are gone. The processes that use the disk must have ended.
func (d *Disk) Stop() {
	_ = d.In.Close()
	if d.Cmd.Wait() != nil {
		_ = unix.Unmount(d.Dir, unix.MNT_DETACH) // somebody may have killed the program
	}
	_ = os.Remove(d.Dir)
}

// Host puts the data of a broker that has not started yet on the disk.
func (d *Disk) Host(broker *harness.Broker) error {
	data := filepath.Join(d.Dir, "data")
	// Kafka's directory is formatted already, and gregor has none yet.
	if err := os.CopyFS(data, os.DirFS(broker.DataDir)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	broker.DataDir = data
	return broker.Configure("log.dirs=" + data)
}

func (d *Disk) Sync() error { return machine.SyncFileSystem(d.Dir) }

// Writes returns how many writes of up to 256 KiB the disk has completed.
func (d *Disk) Writes() (n int64, err error) {
	if _, err = fmt.Fprintln(d.In); err == nil {
		_, err = fmt.Fscanln(d.Out, &n)
	}
	if err != nil {
		return 0, fmt.Errorf("count the writes of the modelled disk: %w", err)
	}
	return n, nil
}
