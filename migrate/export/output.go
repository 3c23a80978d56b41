package export

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/internal/filemode"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/migrate/internal/transfer"
	"github.com/gregor-broker/gregor/storage/vfs"
)

const (
	// markerFile is in an unfinished output. It names the node, and after Prepare also the report.
	markerFile = "export-unfinished"
	metaFile   = "meta.properties"
	metaHeader = "#Written by gregor export\n"
	kraftDir   = metadata.ClusterMetadataTopic + "-0"
)

// work is where package storage opens logs, so that the output itself never has gregor's lock or identity.
func (d directory) work() string { return filepath.Join(d.To, "export-work") }

func (e *exporter) configFile() string { return filepath.Join(e.dirs[0].To, "server.properties") }

func (e *exporter) marker(reportID string) []byte {
	return fmt.Appendf(nil, "node %d\n%s", e.Config.NodeID(), reportID)
}

// sourceComment records in meta.properties which state of gregor's files was exported.
func sourceComment(r *report) []byte { return fmt.Appendf(nil, "#Source %s\n", r.Source) }

type outputState int

const (
	outputEmpty outputState = iota
	outputUnfinished
	outputFinished
	outputOutdated // it is finished, and gregor has run since
	outputUsed     // a broker has run on it
	outputForeign
)

func (e *exporter) stateOf(dir string, own *report) (outputState, error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return outputForeign, err
	}
	// These are missing in most states. Kafka removes its lock file when it stops, but its metadata log stays.
	marker, _ := os.ReadFile(filepath.Join(dir, markerFile))
	meta, _ := os.ReadFile(filepath.Join(dir, metaFile))
	kraftFiles, _ := vfs.OS{}.List(filepath.Join(dir, kraftDir))
	switch {
	case len(entries) == 0, len(entries) == 1 && entries[0].Name() == markerFile+tmpSuffix:
		return outputEmpty, nil
	case exists(filepath.Join(dir, lockFile)), len(segmentsOf(kraftFiles)) > 0, len(meta) > 0 && !bytes.HasPrefix(meta, []byte(metaHeader)):
		return outputUsed, nil
	case bytes.HasPrefix(marker, e.marker("")):
		return outputUnfinished, nil
	case bytes.Contains(meta, sourceComment(own)):
		return outputFinished, nil
	case len(meta) > 0:
		return outputOutdated, nil
	}
	return outputForeign, nil
}

// checkReplaceable relies on the first output, which gets its marker first and loses it last.
func (e *exporter) checkReplaceable(own *report) error {
	unfinished := exists(filepath.Join(e.dirs[0].To, markerFile))
	for _, d := range e.dirs {
		switch state, err := e.stateOf(d.To, own); {
		case err != nil:
			return err
		case state == outputUsed:
			return fmt.Errorf("Kafka or gregor has run on %s, which may have newer records. Move it away before you export again", d.To)
		case state == outputForeign:
			return fmt.Errorf("%s is not empty. Name a new directory with --to", d.To)
		case state == outputOutdated && !unfinished:
			return fmt.Errorf("%s has an outdated export, because gregor's files have changed since. Do not start Kafka on it. "+
				"Remove the directory, and export all nodes again", d.To)
		case state == outputFinished && !unfinished:
			return fmt.Errorf("%s has a finished export. Start Kafka with %s, or remove the directory to export again", d.To, e.configFile())
		}
	}
	return nil
}

// checkOutputs prints where the node's files go, and returns why they cannot go there.
func (e *exporter) checkOutputs(own *report) error {
	problems := []error{e.checkReplaceable(own), e.checkMarkable()}
	taken := e.sources()
	needed := spaceNeeds{}
	for i, d := range e.dirs {
		overlaps := func(other string) bool { return isInside(d.To, other) || isInside(other, d.To) }
		switch above := transfer.Existing(d.To); {
		case slices.ContainsFunc(taken, overlaps):
			problems = append(problems, fmt.Errorf("%s overlaps another directory of the node. Name a separate directory with --to", d.To))
		case strings.Contains(d.To, ","):
			problems = append(problems, fmt.Errorf("%s has a comma, which log.dirs cannot express. Name another directory with --to", d.To))
		case len(e.To) == 0 && !transfer.SameMount(d.From, d.To):
			problems = append(problems, fmt.Errorf("%s is a whole volume, so %s would be outside of it. Name a directory on another volume with --to, "+
				"or move gregor's files into a subdirectory, as docs/export.md shows", d.From, d.To))
		case !transfer.MayWrite(above):
			problems = append(problems, &fs.PathError{Op: "create", Path: d.To, Err: fs.ErrPermission})
		default:
			problems = append(problems, e.checkCloneSpace(own, i, needed))
		}
		taken = append(taken, d.To)
	}
	return errors.Join(problems...)
}

func (e *exporter) checkPrepared(own *report) error {
	if err := e.checkReplaceable(own); err != nil {
		return err
	}
	for _, d := range e.dirs {
		marker, err := os.ReadFile(filepath.Join(d.To, markerFile))
		if finished := err != nil && exists(filepath.Join(d.To, metaFile)); !finished && !bytes.Equal(marker, e.marker(own.ID)) {
			return fmt.Errorf("%s does not belong to this node's report. Run gregor export prepare again, and copy the new report to all nodes", d.To)
		}
	}
	return nil
}

// mark makes the outputs unfinished, so that Kafka does not start on them.
func (e *exporter) mark(id string) error {
	for _, d := range e.dirs {
		marker := filepath.Join(d.To, markerFile)
		if err := writePrivate(marker, e.marker(id)); err != nil {
			return err
		}
		if err := errors.Join(transfer.Own(marker, d.From), os.RemoveAll(filepath.Join(d.To, metaFile)), os.RemoveAll(d.work())); err != nil {
			return err
		}
	}
	return nil
}

// beginOutputs leaves only a marker in each output.
func (e *exporter) beginOutputs() error {
	for _, d := range e.dirs {
		if err := filemode.MakeLogDir(d.To); err != nil {
			return err
		}
	}
	if err := e.mark(""); err != nil {
		return err
	}
	for _, d := range e.dirs {
		if err := removeExcept(d.To, func(name string) bool { return name == markerFile }); err != nil {
			return err
		}
	}
	return nil
}

// discardOutputs removes unfinished outputs. It writes nothing, because the disk may be full.
func (e *exporter) discardOutputs() error {
	for _, d := range slices.Backward(e.dirs) {
		if err := removeExcept(d.To, func(name string) bool { return name == markerFile }); err != nil {
			return err
		}
		if err := os.Remove(filepath.Join(d.To, markerFile)); err != nil {
			return err
		}
		_ = os.Remove(d.To) // a mount point stays
	}
	return nil
}

// finishOutputs makes the outputs durable, and gives them to the owner of gregor's directories.
func (e *exporter) finishOutputs() error {
	for _, d := range e.dirs {
		if err := errors.Join(os.RemoveAll(d.work()), transfer.Own(d.To, d.From), transfer.SyncAll(d.To)); err != nil {
			return err
		}
	}
	return nil
}

// complete carries out the plan. Each step can be repeated.
func (e *exporter) complete(ctx context.Context, p *plan, own *report) error {
	if err := e.mark(own.ID); err != nil {
		return err
	}
	if own.Broker {
		if err := e.completeLogs(ctx, p, own); err != nil {
			for _, d := range e.dirs {
				err = errors.Join(err, os.RemoveAll(d.work()))
			}
			return err
		}
	}
	if err := errors.Join(e.writeSnapshot(p), writePrivate(e.configFile(), p.config.Text()), e.finishOutputs()); err != nil {
		return err
	}
	if err := e.markSources(own); err != nil {
		return err
	}
	// Kafka adds a directory.id at its first start. That removes the header, so stateOf knows each directory that Kafka has used.
	identity := fmt.Appendf(nil, "%s%sversion=1\nnode.id=%d\ncluster.id=%s\n", metaHeader, sourceComment(own), own.Node, text.EscapeValue(p.img.ClusterID))
	for _, d := range slices.Backward(e.dirs) {
		meta := filepath.Join(d.To, metaFile)
		if err := errors.Join(writePrivate(meta, identity), transfer.Own(meta, d.From)); err != nil {
			return err
		}
		if err := errors.Join(os.Remove(filepath.Join(d.To, markerFile)), vfs.OS{}.SyncDir(d.To)); err != nil {
			return err
		}
	}
	return nil
}

func (e *exporter) metadataOutput() string {
	return e.dirs[slices.IndexFunc(e.dirs, func(d directory) bool { return d.HasMetadata })].To
}

func (e *exporter) writeSnapshot(p *plan) error {
	dir := filepath.Join(e.metadataOutput(), kraftDir)
	if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, filemode.PrivateDir)); err != nil {
		return err
	}
	snapshot, at := p.state.Snapshot()
	return writePrivate(filepath.Join(dir, fmt.Sprintf("%020d-%010d.checkpoint", at.End, at.Epoch)), snapshot)
}
