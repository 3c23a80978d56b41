package main

import (
	"bufio"
	"cmp"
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
	// diskBytes take memory only where they are written.
	diskBytes = 8 << 30
)

// disk is a modelled disk with ext4 at dir. The program in disk/ serves it.
type disk struct {
	dir string
	cmd *exec.Cmd
	in  io.Closer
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

// buildOnce builds a package of the module in a directory below bench, unless this worker has it already.
func (b *bench) buildOnce(name, module, pkg string) (string, error) {
	program := filepath.Join(b.dir, name)
	if _, err := os.Stat(program); err == nil {
		return program, nil
	}
	return program, buildOne(filepath.Join(filepath.Dir(harness.Root()), "bench", module), pkg, program)
}

// newDisk mounts an empty disk. The flags are those of the program in disk/.
func (b *bench) newDisk(flags ...string) (*disk, error) {
	program, err := b.buildOnce("disk", ".", "./disk")
	if err != nil {
		return nil, err
	}
	d := &disk{}
	if d.dir, err = os.MkdirTemp(b.dir, "disk-"); err != nil {
		return nil, err
	}
	usual := []string{"-dir", d.dir, "-size", fmt.Sprint(diskBytes), "-latency", diskLatency.String(), "-iops", fmt.Sprint(diskIOPS)}
	d.cmd = exec.Command(program, append(usual, flags...)...)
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
	if _, err := bufio.NewReader(out).ReadString('\n'); err != nil {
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

// sync writes all that is in the page cache to the disk.
func (d *disk) sync() error {
	f, err := os.Open(d.dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.Syncfs(int(f.Fd()))
}

// probe overwrites and syncs a block again and again, which is one write of the disk each time.
func (d *disk) probe() (m sample, err error) {
	f, err := os.CreateTemp(d.dir, "probe-")
	if err != nil {
		return m, err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	block, took := make([]byte, 4096), make([]time.Duration, 201)
	for i := range took {
		began := time.Now()
		_, err := f.WriteAt(block, 0)
		if err = cmp.Or(err, unix.Fdatasync(int(f.Fd()))); err != nil {
			return m, err
		}
		took[i] = time.Since(began)
	}
	m.setLatency(took[1:]) // the first write allocates the block
	return m, nil
}

// noteDisk reports what the disk really does, because timers and FUSE add to the modelled time.
func (b *bench) noteDisk(d *disk) error {
	if err := d.sync(); err != nil {
		return err
	}
	overwrite, err := d.probe()
	if err != nil {
		return err
	}
	appended, err := syncFiles(d.dir, 1, 4096, b.latencyTime/20)
	if err != nil {
		return err
	}
	b.report.note("The disk, measured after these turns: overwriting 4 KiB with `fdatasync` takes %.2f ms (p99 %.2f ms), and appending 4 KiB with "+
		"`fsync` %.2f ms.", overwrite.p50, overwrite.p99, appended.p50)
	return nil
}
