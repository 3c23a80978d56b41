// Package firststart passes the options --standalone and --no-initial-controllers from the format command to a controller's first
// start, in a file in the first log directory.
package firststart

import (
	"os"
	"path/filepath"

	"github.com/gregor-broker/gregor/internal/filemode"
)

// Mode is the name of the option that was given.
type Mode string

const (
	// Standalone makes the controller the only voter of a new cluster.
	Standalone Mode = "standalone"
	// NoInitialControllers says that another controller forms the cluster.
	NoInitialControllers Mode = "no-initial-controllers"
)

func file(dir string) string { return filepath.Join(dir, "gregor.first-start") }

// Write stores the options in a directory that has just been formatted.
func Write(dir string, standalone, noInitialControllers bool) error {
	switch {
	case standalone:
		return os.WriteFile(file(dir), []byte(Standalone), filemode.File)
	case noInitialControllers:
		return os.WriteFile(file(dir), []byte(NoInitialControllers), filemode.File)
	}
	return nil
}

// Read returns "" if no mode is stored, or if the directory is offline.
func Read(dir string) Mode {
	text, _ := os.ReadFile(file(dir)) // the start reports a directory that cannot be read
	return Mode(text)
}
