package harness

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strings"
)

// PeakMemory is the most memory of its own that the running process has had in use at a time. The pages of its binary are not its own:
// the kernel drops them before it ends a process.
func (b *Broker) PeakMemory() (bytes int, err error) {
	if runtime.GOOS != "linux" {
		return 0, errors.ErrUnsupported
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", b.Pid()))
	if err != nil {
		return 0, err
	}
	var peak, files int
	for name, kib := range map[string]*int{"VmHWM:": &peak, "RssFile:": &files} {
		_, value, _ := strings.Cut(string(status), name)
		if _, err := fmt.Sscan(value, kib); err != nil {
			return 0, fmt.Errorf("no %s in %s", name, status)
		}
	}
	return (peak - files) << 10, nil
}
