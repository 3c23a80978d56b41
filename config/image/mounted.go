package image

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// MountedFile is where Apache's image of Kafka takes its configuration.
const MountedFile = "/mnt/shared/config/server.properties"

// ifMounted returns the path of a file that was mounted, or "". A folder that this user cannot
// look into counts too: the start must fail then, and not run without the file's security settings.
func ifMounted(path string) string {
	if _, err := os.Stat(filepath.Dir(path)); err != nil {
		return ""
	}
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		return ""
	}
	return path
}

// bitnamiFiles returns the mounted files with a name, the stronger one first.
func bitnamiFiles(environ []string, name string) (files []string) {
	if !inImage(environ) {
		return nil
	}
	for _, dir := range []string{cmp.Or(getenv(environ, "KAFKA_MOUNTED_CONF_DIR"), bitnamiMountedDir), bitnamiConfigDir} {
		if file := ifMounted(filepath.Join(dir, name)); file != "" {
			files = append(files, file)
		}
	}
	return files
}

// MountedConfigs returns the mounted configuration files. An empty file does not count.
func MountedConfigs(environ []string) []string {
	return slices.DeleteFunc(append([]string{ifMounted(MountedFile)}, bitnamiFiles(environ, "server.properties")...), func(file string) bool {
		info, err := os.Stat(file)
		return file == "" || err == nil && info.Mode().IsRegular() && info.Size() == 0
	})
}

// checkOneConfig fails if the first file hides another, whose security settings would be lost.
func checkOneConfig(files []string) error {
	for i := 1; i < len(files); i++ {
		used, _ := os.ReadFile(files[0]) // if that fails, the files differ
		if other, err := os.ReadFile(files[i]); err != nil || !bytes.Equal(used, other) {
			return fmt.Errorf("both %s and %s are mounted; keep one of them", files[0], files[i])
		}
	}
	return nil
}
