// Package backup implements the file format in which the metadata of a cluster is saved.
//
// The file is text: a header, a line for each key with its value, and a checksum of these lines. Keys
// and values are quoted as in Go, because names of groups and users may contain any byte.
package backup

import (
	"bufio"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/metadata"
)

const (
	header  = "gregor metadata backup, format %d, revision %d"
	format  = 1
	trailer = "sha256 %x"
	// maxLine is above the largest value of the store with every byte escaped.
	maxLine = 8 << 20
)

// ErrNoBackup says that a file does not begin as a backup does.
var ErrNoBackup = errors.New("not a backup of gregor's metadata")

// Snapshot is all keys of the metadata at one revision, sorted.
type Snapshot struct {
	KVs      []metadata.KV
	Revision int64
}

// Write writes the file.
func (s Snapshot) Write(out io.Writer) error {
	buffered, sum := bufio.NewWriter(out), sha256.New()
	w := io.MultiWriter(buffered, sum)
	fmt.Fprintf(w, header+"\n", format, s.Revision)
	for _, kv := range s.KVs {
		fmt.Fprintf(w, "%q %#q\n", kv.Key, kv.Value)
	}
	fmt.Fprintf(buffered, trailer+"\n", sum.Sum(nil))
	return buffered.Flush() // it has the first error
}

// Read reads a backup file, and rejects a file that is truncated or modified. Different line endings,
// trailing blanks, a byte order mark and UTF-16 do not count as modifications.
func Read(in io.Reader) (Snapshot, error) {
	var s Snapshot
	lines, sum := bufio.NewScanner(text.NewReader(in)), sha256.New()
	lines.Buffer(nil, maxLine)
	if !lines.Scan() && lines.Err() != nil && !errors.Is(lines.Err(), bufio.ErrTooLong) {
		return s, lines.Err()
	}
	line := strings.TrimSpace(lines.Text())
	if err := s.parseHeader(line); err != nil {
		return s, err
	}
	for lines.Scan() {
		fmt.Fprintln(sum, line)
		if line = strings.TrimSpace(lines.Text()); !strings.HasPrefix(line, `"`) {
			if line != fmt.Sprintf(trailer, sum.Sum(nil)) {
				return Snapshot{}, errors.New("the backup is damaged: its checksum is wrong")
			}
			return s, nil
		}
		kv, ok := parseLine(line)
		if !ok {
			return Snapshot{}, fmt.Errorf("the backup is damaged in line %d", len(s.KVs)+2)
		}
		kv.CreateRevision, kv.ModRevision = s.Revision, s.Revision
		s.KVs = append(s.KVs, kv)
	}
	return Snapshot{}, errors.Join(errors.New("the backup is cut short"), lines.Err())
}

func (s *Snapshot) parseHeader(line string) error {
	var version int
	switch _, err := fmt.Sscanf(line, header, &version, &s.Revision); {
	case version > format:
		return fmt.Errorf("the backup has format %d, and this gregor reads up to %d", version, format)
	case err != nil:
		return ErrNoBackup
	}
	return nil
}

func parseLine(line string) (kv metadata.KV, ok bool) {
	quoted, err1 := strconv.QuotedPrefix(line)
	key, err2 := strconv.Unquote(quoted)
	value, err3 := strconv.Unquote(strings.TrimPrefix(line[len(quoted):], " "))
	return metadata.KV{Key: key, Value: []byte(value)}, err1 == nil && err2 == nil && err3 == nil
}
