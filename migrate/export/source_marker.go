package export

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/migrate/internal/transfer"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// This file has the only writes to gregor's directories.

// addedToSources reports whether a name in one of gregor's directories can come from an export.
func addedToSources(name string) bool {
	return strings.HasPrefix(name, node.ExportMarkerFile) || name == node.KafkaBarrier
}

func (e *exporter) existingSources() []string {
	return slices.DeleteFunc(e.sources(), func(dir string) bool { return !exists(dir) })
}

// sourceMarkers returns the markers of the node's directories, and fails if one was written into another directory.
// Their outputs differ only after an interruption.
func (e *exporter) sourceMarkers() (all []node.ExportMarker, err error) {
	for _, dir := range e.sources() {
		switch m, err := node.ReadExportMarker(dir); {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return nil, err
		case m.Dir != dir:
			return nil, fmt.Errorf("%s was exported as %s, so it is a copy or has been moved. Only that path owns the export in %s",
				dir, m.Dir, strings.Join(m.Outputs, ", "))
		default:
			all = append(all, m)
		}
	}
	return all, nil
}

// checkMarkable returns why the marker cannot be written, or would replace the only record of another export.
func (e *exporter) checkMarkable() error {
	markers, err := e.sourceMarkers()
	if err != nil {
		return fmt.Errorf("%w. %s", err, markerOnlyWay)
	}
	for _, m := range markers {
		for _, output := range m.Outputs {
			if exists(output) && !slices.ContainsFunc(e.dirs, func(d directory) bool { return realPath(d.To) == realPath(output) }) {
				return fmt.Errorf("the node was already exported to %s. Run gregor export discard first", output)
			}
		}
	}
	for _, dir := range e.existingSources() {
		if !e.Force && !transfer.MayWrite(dir) {
			return unmarkable(dir, errors.New("it is not writable"))
		}
	}
	return nil
}

func unmarkable(dir string, err error) error {
	return fmt.Errorf("cannot mark %s as exported, so gregor could start beside Kafka (--force accepts that): %w", dir, err)
}

// markSources keeps gregor from starting. It must precede all from which Kafka could start: the report, and the outputs' meta.properties.
func (e *exporter) markSources(own *report) error {
	m := node.ExportMarker{Source: own.Source}
	for _, d := range e.dirs {
		m.Outputs = append(m.Outputs, d.To)
	}
	for _, dir := range e.existingSources() {
		if err := e.markSource(dir, m); err != nil && !e.Force {
			return unmarkable(dir, err)
		} else if err != nil {
			e.say("warning: %s is not marked as exported, so make sure that gregor stays stopped: %v", dir, err)
		}
	}
	return nil
}

func (e *exporter) markSource(dir string, m node.ExportMarker) error {
	m.Dir = dir
	data, err := json.Marshal(m)
	if err != nil {
		return err
	}
	// A release before 0.9.0 has left no barrier. The marker's write makes it durable.
	if slices.ContainsFunc(e.dirs, func(d directory) bool { return d.HasLogs && realPath(d.From) == dir }) {
		if err := errors.Join(node.KeepKafkaOut(dir), transfer.Own(filepath.Join(dir, node.KafkaBarrier), dir)); err != nil {
			return err
		}
	}
	marker := filepath.Join(dir, node.ExportMarkerFile)
	return errors.Join(writePrivate(marker, data), transfer.Own(marker, dir))
}

// unmarkSources reports whether there was a marker.
func (e *exporter) unmarkSources() (found bool, err error) {
	for _, dir := range e.sources() {
		marker := filepath.Join(dir, node.ExportMarkerFile)
		if !exists(marker) {
			continue
		}
		found = true
		if err := errors.Join(os.Remove(marker), vfs.OS{}.SyncDir(dir)); err != nil {
			return found, err
		}
	}
	return found, nil
}
