package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

const (
	diskLatency = time.Millisecond
	diskIOPS    = 3000
)

// disk is a modelled disk with ext4 at dir. The program in disk/ serves it.
type disk struct {
	dir string
	cmd *exec.Cmd
	in  io.WriteCloser
	out *bufio.Reader
}

// diskObstacle says why this process cannot have a modelled disk, or returns nil.
func diskObstacle() error {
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

// buildOnce builds a package of a module, unless this worker has the program already.
func (b *bench) buildOnce(module, pkg string) (string, error) {
	program := filepath.Join(b.dir, filepath.Base(pkg))
	if _, err := os.Stat(program); err == nil {
		return program, nil
	}
	return program, buildOne(filepath.Join(filepath.Dir(harness.Root()), module), pkg, program)
}

// newDisk mounts an empty disk, which takes size bytes of memory.
func (b *bench) newDisk(size int64) (*disk, error) {
	program, err := b.buildOnce("bench", "./disk")
	if err != nil {
		return nil, err
	}
	d := &disk{}
	if d.dir, err = os.MkdirTemp(b.dir, "disk-"); err != nil {
		return nil, err
	}
	// The first use of a virtual machine's memory is slower than the modelled disk, so the memory is touched in advance.
	d.cmd = exec.Command(program, "-dir", d.dir, "-size", fmt.Sprint(size), "-latency", diskLatency.String(), "-iops", fmt.Sprint(diskIOPS),
		fmt.Sprint("-populate=", !b.tiny))
	d.cmd.Stderr = os.Stderr
	// In a process group of its own, the program outlives a killed worker, and cleans up.
	d.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if d.in, err = d.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	out, err := d.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := onAnyCPU(d.cmd.Start); err != nil {
		return nil, err
	}
	d.out = bufio.NewReader(out)
	if _, err := d.out.ReadString('\n'); err != nil {
		d.stop()
		return nil, fmt.Errorf("the modelled disk did not start: %s", d.cmd.ProcessState)
	}
	if b.exclusive {
		_ = unix.Setpriority(unix.PRIO_PGRP, d.cmd.Process.Pid, -20) // a real disk does not wait for a CPU
	}
	return d, nil
}

// stop returns when the mount and the loop device are gone. The processes that use the disk must have ended.
func (d *disk) stop() {
	_ = d.in.Close()
	if d.cmd.Wait() != nil {
		_ = unix.Unmount(d.dir, unix.MNT_DETACH) // somebody may have killed the program
	}
	_ = os.Remove(d.dir)
}

// host puts the data of a broker that has not started yet on the disk.
func (d *disk) host(broker *harness.Broker) error {
	data := filepath.Join(d.dir, "data")
	// Kafka's directory is formatted already, and gregor has none yet.
	if err := os.CopyFS(data, os.DirFS(broker.DataDir)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	broker.DataDir = data
	return broker.Configure("log.dirs=" + data)
}

func (d *disk) sync() error { return syncFileSystem(d.dir) }

// writes returns how many writes of up to 256 KiB the disk has completed.
func (d *disk) writes() (n int64, err error) {
	if _, err = fmt.Fprintln(d.in); err == nil {
		_, err = fmt.Fscanln(d.out, &n)
	}
	if err != nil {
		return 0, fmt.Errorf("count the writes of the modelled disk: %w", err)
	}
	return n, nil
}
