package suite

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// buildOnce builds a package of a module, unless this worker has the program already.
func (b *Bench) buildOnce(module, pkg string) (string, error) {
	program := filepath.Join(b.Dir, filepath.Base(pkg))
	if _, err := os.Stat(program); err == nil {
		return program, nil
	}
	return program, brokers.BuildOne(filepath.Join(filepath.Dir(harness.Root()), module), pkg, program)
}

// NewDisk mounts an empty disk, which takes size bytes of memory.
func (b *Bench) NewDisk(size int64) (*brokers.Disk, error) {
	program, err := b.buildOnce("bench", "./disk")
	if err != nil {
		return nil, err
	}
	d := &brokers.Disk{}
	if d.Dir, err = os.MkdirTemp(b.Dir, "disk-"); err != nil {
		return nil, err
	}
	// The first use of a virtual machine's memory is slower than the modelled disk, so the memory is touched in advance.
	d.Cmd = exec.Command(program, "-dir", d.Dir, "-size", fmt.Sprint(size), "-latency", brokers.DiskLatency.String(), "-iops", fmt.Sprint(brokers.DiskIOPS),
		fmt.Sprint("-populate=", !b.Tiny))
	d.Cmd.Stderr = os.Stderr
	// In a process group of its own, the program outlives a killed worker, and cleans up.
	d.Cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if d.In, err = d.Cmd.StdinPipe(); err != nil {
		return nil, err
	}
	out, err := d.Cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := machine.OnAnyCPU(d.Cmd.Start); err != nil {
		return nil, err
	}
	d.Out = bufio.NewReader(out)
	if _, err := d.Out.ReadString('\n'); err != nil {
		d.Stop()
		return nil, fmt.Errorf("the modelled disk did not start: %s", d.Cmd.ProcessState)
	}
	if b.Exclusive {
		_ = unix.Setpriority(unix.PRIO_PGRP, d.Cmd.Process.Pid, -20) // a real disk does not wait for a CPU
	}
	return d, nil
}

// DiskBroker is a single broker with a modelled disk of its own.
type DiskBroker struct {
	*brokers.Subject
	Disk *brokers.Disk
}

// StartOn starts a broker on both CPUs, with its data on a modelled disk if one is given.
func (b *Bench) StartOn(t brokers.Tools, name string, modelled ...*brokers.Disk) (*brokers.Subject, error) {
	s, err := t.OnBothCPUs().Prepare(name, b.Dir)
	if err != nil {
		return nil, err
	}
	if len(modelled) > 0 {
		err = modelled[0].Host(s.Broker)
	}
	if err == nil && name == "kafka" {
		// Otherwise Kafka removes no deleted topic in its first 30 s.
		err = s.Broker.Configure("log.initial.task.delay.ms=1000")
	}
	if err == nil {
		err = s.Start()
	}
	if err != nil {
		s.Stop()
		return nil, err
	}
	return s, nil
}

// StartOnDisk starts a broker on a new disk, which has room for two repetitions of bulk produce.
func (b *Bench) StartOnDisk(t brokers.Tools, name string) (on DiskBroker, err error) {
	if on.Disk, err = b.NewDisk(2*b.Size + 1024*machine.Megabyte); err != nil {
		return on, err
	}
	if on.Subject, err = b.StartOn(t, name, on.Disk); err != nil {
		on.Disk.Stop()
	}
	return on, err
}

func (on DiskBroker) Stop() {
	on.Subject.Stop()
	on.Disk.Stop()
}

// startDiskBrokers starts bench.OnDisks, unless they run already.
func (b *Bench) startDiskBrokers() error {
	for _, name := range Names(b.Brokers())[len(b.OnDisks):] {
		on, err := b.StartOnDisk(b.Tools.WithDefaultDurability(), name)
		if err != nil {
			return fmt.Errorf("%s on the modelled disk: %w", name, err)
		}
		b.OnDisks = append(b.OnDisks, on)
	}
	return nil
}

func (b *Bench) stopDiskBrokers() {
	for _, on := range b.OnDisks {
		on.Stop()
	}
	b.OnDisks = nil
}
