// Command disk mounts ext4 on a modelled disk: a loop device whose image is in memory, and whose writes take a set time.
// It prints a line when the file system is ready, and then the number of writes so far for each line of its standard input.
// It removes all that it has set up when that input ends. So nothing is left behind, however the benchmark ends.
package main

import (
	"bufio"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "disk:", err)
		os.Exit(1)
	}
}

func run() error {
	dir := flag.String("dir", "", "the mount point, which is removed at the end")
	size := flag.Int("size", 1<<30, "bytes of the disk")
	latency := flag.Duration("latency", time.Millisecond, "time of a write")
	iops := flag.Int("iops", 3000, "writes per second")
	populate := flag.Bool("populate", false, "touch the disk's memory in advance")
	flag.Parse()
	signal.Ignore(unix.SIGINT, unix.SIGTERM, unix.SIGHUP, unix.SIGPIPE)
	runtime.GOMAXPROCS(64) // each write under way sleeps on a thread of its own

	flags := unix.MAP_PRIVATE | unix.MAP_ANONYMOUS | unix.MAP_NORESERVE
	if *populate {
		flags |= unix.MAP_POPULATE
	}
	image, err := unix.Mmap(-1, 0, *size, unix.PROT_READ|unix.PROT_WRITE, flags)
	if err != nil {
		return fmt.Errorf("memory for the disk: %w", err)
	}
	file := *dir + ".image"
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		return err
	}
	m := newModel(image, *latency, *iops)
	server, err := m.serve(file)
	if err != nil {
		return fmt.Errorf("mount FUSE on %s: %w", file, err)
	}
	// The loop device keeps the image until ext4 has written its last block.
	defer server.Wait()
	mountErr := mountExt4(file, *dir)
	if err = unmount(file); mountErr != nil {
		return errors.Join(mountErr, err)
	}
	if err == nil {
		fmt.Println("ready")
		lines := bufio.NewScanner(os.Stdin)
		for lines.Scan() {
			fmt.Println(m.written.Load())
		}
		err = lines.Err()
	}
	return errors.Join(err, unmount(*dir))
}

// unmount also removes the mount point. That ends the copies of the mount in the mount namespaces that were created meanwhile.
func unmount(path string) error {
	_, err := tool("umount", "--lazy", path)
	if err == nil {
		_, err = tool("rm", "-d", path)
	}
	return err
}

// mountExt4 formats an image, and mounts it through a loop device that goes away with the mount.
func mountExt4(image, dir string) error {
	device, err := tool("losetup", "--direct-io=on", "--find", "--show", image)
	if err != nil {
		return err
	}
	// The image is all zeros. Without these options, ext4 would write zeros beside the measurement, or mkfs before it.
	if _, err = tool("mkfs.ext4", "-q", "-b", "4096", "-m", "0", "-E", "nodiscard,lazy_itable_init=1,lazy_journal_init=1", device); err == nil {
		_, err = tool("mount", "-o", "noinit_itable", device, dir)
	}
	_, detachErr := tool("losetup", "--detach", device) // takes effect when the device is no longer used
	return errors.Join(err, detachErr)
}

// tool runs a program and returns its output. This process never uses the disk itself: if it were killed meanwhile,
// it would wait for its own response for ever.
func tool(name string, args ...string) (string, error) {
	cmd := exec.Command(name, args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w", cmd, err)
	}
	return strings.TrimSpace(string(out)), nil
}
