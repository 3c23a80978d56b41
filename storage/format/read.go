package format

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"strings"

	"github.com/gregor-broker/gregor/storage/vfs"
)

// SmallFileLimit is the limit of ReadFile for all files but producer snapshots and indexes.
const SmallFileLimit = 64 << 20

// ReadFile reads a file whole. The limit guards against a file that is not what it should be.
func ReadFile(fsys vfs.FS, name string, limit int64) ([]byte, error) {
	f, err := fsys.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	if size > limit {
		return nil, &CorruptError{File: name, Reason: fmt.Sprintf("%d bytes, more than %d", size, limit)}
	}
	data := make([]byte, size)
	n, err := f.ReadAt(data, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return data[:n], nil
}

// textLines splits a file that an operator may have saved with an editor.
func textLines(data []byte) []string {
	lines := strings.Split(strings.TrimSpace(strings.TrimPrefix(string(data), "\ufeff")), "\n")
	for i := range lines {
		lines[i] = strings.TrimSpace(lines[i])
	}
	return lines
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Checksum is the CRC-32C that binary files have.
func Checksum(data []byte) uint32 { return crc32.Checksum(data, castagnoli) }
