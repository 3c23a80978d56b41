package users

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/gregor-broker/gregor/internal/text"
)

const (
	maxPasswordFiles = 1000
	maxPasswordBytes = 1024
)

// passwordFiles is what a folder with one file for each user holds.
type passwordFiles struct {
	passwords map[string]string
	// rejected has an error for each file that holds no password.
	rejected []error
}

// readPasswordFiles fails unless it could read everything, so that an I/O error deletes no user.
func readPasswordFiles(dir string) (*passwordFiles, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	files := &passwordFiles{passwords: map[string]string{}}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), ".") { // Kubernetes keeps the versions of a Secret under such names
			continue
		}
		if len(files.passwords)+len(files.rejected) == maxPasswordFiles {
			return nil, fmt.Errorf("%s has more than %d users", dir, maxPasswordFiles)
		}
		path := filepath.Join(dir, e.Name())
		data, err := readPasswordFile(path)
		if errors.Is(err, fs.ErrNotExist) { // a link may have been switched just now
			data, err = readPasswordFile(path)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		if password, err := parsePassword(data); err != nil {
			files.rejected = append(files.rejected, fmt.Errorf("%q %w", path, err))
		} else {
			files.passwords[e.Name()] = password
		}
	}
	return files, nil
}

// readPasswordFile returns nothing for what is no regular file. Opening a pipe would block.
func readPasswordFile(path string) ([]byte, error) {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return nil, err
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(io.LimitReader(f, maxPasswordBytes+1))
	return data, errors.Join(err, f.Close())
}

// parsePassword drops what editors and shells add to a line. Its errors repeat nothing of the file.
func parsePassword(data []byte) (string, error) {
	password, err := text.Secret(data)
	password = strings.TrimRight(password, " \t\r\n")
	switch {
	case len(data) > maxPasswordBytes:
		return "", fmt.Errorf("has more than %d bytes", maxPasswordBytes)
	case err != nil:
		return "", fmt.Errorf("is rejected: %w", err)
	case password == "":
		return "", errors.New("is empty, or no file")
	case strings.ContainsAny(password, "\r\n"):
		return "", errors.New("has more than one line")
	}
	return password, nil
}
