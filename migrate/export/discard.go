package export

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gregor-broker/gregor/storage/vfs"
)

const markerOnlyWay = "If no Kafka has records that you need, run gregor export discard --marker-only"

// Discard removes a node's export, so that gregor can start again. It rejects an export that shows signs of being the live cluster.
func Discard(o Options) error {
	return run(o, func(e *exporter) error {
		if err := errors.Join(e.lock(), e.findMarkedOutputs()); err != nil {
			return fmt.Errorf("nothing was removed: %w", err)
		}
		if len(e.dirs) == 0 {
			return e.discardUnmarked()
		}
		// After each of these steps, at most one copy can start, and the next export replaces what is left.
		if err := e.mark(""); err != nil {
			return err
		}
		for _, d := range e.dirs {
			if err := (vfs.OS{}).SyncDir(d.To); err != nil {
				return err
			}
		}
		if _, err := e.unmarkSources(); err != nil {
			return err
		}
		if err := e.discardOutputs(); err != nil {
			return err
		}
		for _, d := range e.dirs {
			e.say("removed the export in %s", d.To)
		}
		e.say("Check that Kafka has not run on a copy of the export, which this command cannot see. If it has, import that cluster (docs/migration.md).")
		e.say("Otherwise delete all copies, and start gregor when the exports of all nodes are discarded.")
		return nil
	})
}

// RemoveMarker lets gregor start again, whatever has become of the export.
func RemoveMarker(o Options) error {
	return run(o, func(e *exporter) error {
		if err := e.lock(); err != nil {
			return fmt.Errorf("nothing was removed: %w", err)
		}
		found, err := e.unmarkSources()
		if err != nil {
			return err
		}
		if !found {
			return e.sayNoExport()
		}
		e.say("removed only the marker. gregor can start, without what Kafka has written. Never use both this node and its export.")
		return nil
	})
}

// sayNoExport fails without any directory, because a wrong working directory would pass for a node without an export.
func (e *exporter) sayNoExport() error {
	if len(e.existingSources()) == 0 {
		return fmt.Errorf("%s does not exist. Use the configuration and the working directory of gregor's service", e.sources()[0])
	}
	e.say("The node is not marked as exported.")
	return nil
}

// discardUnmarked removes what an interrupted export has left in the default destinations, as the next export would.
func (e *exporter) discardUnmarked() error {
	if err := e.findUnmarkedOutputs(); err != nil {
		return fmt.Errorf("nothing was removed: %w", err)
	}
	if len(e.dirs) == 0 {
		return e.sayNoExport()
	}
	if err := e.discardOutputs(); err != nil {
		return err
	}
	for _, d := range e.dirs {
		e.say("removed the unfinished export in %s", d.To)
	}
	return nil
}

// findUnmarkedOutputs fills e.dirs with the unfinished outputs, and fails on a finished one. Without a marker, nothing proves that it is this node's.
func (e *exporter) findUnmarkedOutputs() error {
	if err := e.findDirectories(); err != nil {
		return err
	}
	var unfinished []directory
	for _, d := range e.dirs {
		switch state, err := e.stateOf(d.To, &report{}); {
		case err != nil:
			return err
		case state == outputUnfinished:
			if exists(d.From) { // otherwise the output may have the last links to the segments
				unfinished = append(unfinished, d)
			}
		case state != outputEmpty && state != outputForeign:
			return fmt.Errorf("%s has an export, but the node has no marker, as after --marker-only or release 0.8.0, so gregor can start. If Kafka has "+
				"run on the export or on a copy, import that cluster to keep its records (docs/migration.md). Otherwise remove the directory", d.To)
		}
	}
	e.dirs = unfinished
	return nil
}

// findMarkedOutputs fills e.dirs with the outputs that the markers name, and fails unless all are the unused export of this node.
func (e *exporter) findMarkedOutputs() error {
	markers, err := e.sourceMarkers()
	if err != nil {
		return fmt.Errorf("%w. %s", err, markerOnlyWay)
	}
	for _, m := range markers {
		for _, output := range m.Outputs {
			switch state, err := e.stateOf(output, &report{Source: m.Source}); {
			case err != nil:
				return err
			case state == outputUsed:
				return fmt.Errorf("Kafka has run on %s, which may be the live cluster. To return to gregor with all records, stop Kafka, and run "+
					"gregor import with Kafka's server.properties (docs/migration.md). %s", output, markerOnlyWay)
			case state != outputUnfinished && state != outputFinished:
				return fmt.Errorf("%s no longer has this node's export, and Kafka may be running on it elsewhere. Mount it, or move it back. %s", output, markerOnlyWay)
			case !slices.ContainsFunc(e.dirs, func(d directory) bool { return d.To == output }):
				e.dirs = append(e.dirs, directory{From: e.existingSources()[0], To: output})
			}
		}
	}
	return nil
}
