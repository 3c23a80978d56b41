package datadir

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/gregor-broker/gregor/storage/vfs"
)

// An export makes a second copy of a node. If both copies could start, each would lack the records that the other has acknowledged.
// So the export's marker keeps gregor out of its own directories, and a subdirectory keeps Kafka out of them. Release 0.8.0 ignores both.

const (
	// ExportMarkerFile has an ExportMarker as JSON.
	ExportMarkerFile = "gregor.exported"
	// KafkaBarrier is an empty directory. Kafka fails before it loads any log beside a directory whose name is no partition's, and
	// its error has that name.
	KafkaBarrier = "gregor.not_for_kafka"
)

// ExportMarker says where a node was exported to.
type ExportMarker struct {
	// Dir is the real path of the directory that got the marker. A copy of that directory has the marker, but does not own the outputs.
	Dir string `json:"dir"`
	// Outputs are the directories for Kafka.
	Outputs []string `json:"outputs"`
	// Source tells this export from another one in the same directories.
	Source string `json:"source"`
}

// ReadExportMarker returns an error that wraps fs.ErrNotExist if the directory has no marker.
func ReadExportMarker(dir string) (m ExportMarker, err error) {
	name := filepath.Join(dir, ExportMarkerFile)
	data, err := os.ReadFile(name)
	if err != nil {
		return m, err
	}
	if err := json.Unmarshal(data, &m); err != nil || m.Dir == "" || len(m.Outputs) == 0 {
		return ExportMarker{}, fmt.Errorf("%s is damaged", name)
	}
	return m, nil
}

// KeepKafkaOut makes Apache Kafka fail on a log directory. Kafka would serve the records, but look for half of the groups in other
// partitions. Each start calls it, so it needs no sync.
func KeepKafkaOut(files vfs.FS, dir string) error {
	return files.MkdirAll(filepath.Join(dir, KafkaBarrier))
}

// exportedError is nil unless the directory has an export's marker.
func exportedError(files vfs.FS, dir string) error {
	if _, err := files.Stat(filepath.Join(dir, ExportMarkerFile)); err != nil {
		return nil //nolint:nilerr // the survey has the error of a directory that cannot be read
	}
	cause := "was exported for Apache Kafka"
	if m, err := ReadExportMarker(dir); err == nil { // a damaged marker counts too
		cause += " to " + strings.Join(m.Outputs, ", ")
	}
	return &Error{Dir: dir, Cause: cause, Way: "start Kafka there, or run gregor export discard with this node's configuration; see docs/export.md#staying-with-gregor"}
}
