package export

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/gregor-broker/gregor/coordinator/logstate"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/migrate/internal/transfer"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// The outputs are usually on gregor's own disks, so each step checks the free space before it writes.

// spaceNeeds has the bytes that a step will write, by file system.
type spaceNeeds map[uint64]int64

// add fails if the file system of dir cannot take so many more bytes.
func (n spaceNeeds) add(dir string, bytes int64) error {
	above := transfer.Existing(dir)
	device, err1 := transfer.Device(above)
	_, usable, err2 := vfs.OS{}.Usage(above)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	if n[device] += bytes; n[device] > usable {
		return fmt.Errorf("%s has room for %s, and the export needs %s. Free some space, or begin again with --to", above, text.Size(usable), text.Size(n[device]))
	}
	return nil
}

// checkCloneSpace prints and checks what is known of a directory before its logs are recovered.
func (e *exporter) checkCloneSpace(own *report, index int, needed spaceNeeds) error {
	d := e.dirs[index]
	var linked, copied int64
	for tp, files := range d.logs {
		links := e.links(filepath.Join(d.From, tp.String()), d.To)
		for _, f := range files {
			if links && linkable(f) {
				linked += f.Size
			} else {
				copied += f.Size
			}
		}
	}
	for _, l := range own.Replicas {
		if l.Dir == index {
			copied += rewrittenBytes(l.Coordinator.Records) // only a dry run has read them by now
		}
	}
	e.say("%s -> %s: %s, up to %s to link, %s to copy", d.From, d.To, text.Count(len(d.logs), "replica"), text.Size(linked), text.Size(copied))
	if exists(filepath.Join(d.To, markerFile)) { // a repetition frees its earlier copies
		return nil
	}
	return needed.add(d.To, copied)
}

// checkFinishSpace adds what only the reports of all nodes show: the segments of replicas that have diverged from the best log.
func (e *exporter) checkFinishSpace(p *plan, own *report) error {
	if !own.Broker {
		return nil
	}
	writes := make([]int64, len(e.dirs))
	var copied int64
	var diverged []string
	for _, l := range p.logsOf(own) {
		if metadata.IsInternal(l.Topic) {
			writes[l.Dir] += rewrittenBytes(p.coordinators.Topics[l.Topic][l.Partition])
			continue
		}
		bytes, err := bytesToCopy(filepath.Join(e.dirs[l.Dir].To, l.String()), l)
		if err != nil {
			return err
		}
		if bytes > 0 {
			writes[l.Dir], copied, diverged = writes[l.Dir]+bytes, copied+bytes, append(diverged, l.String())
		}
	}
	if copied > 0 {
		e.say("%s more to copy, because Kafka may truncate these replicas: %s", text.Size(copied), transfer.List(diverged))
	}
	needed := spaceNeeds{}
	for i, d := range e.dirs {
		if err := needed.add(d.To, writes[i]); err != nil {
			return err
		}
	}
	return nil
}

func bytesToCopy(dir string, l replica) (bytes int64, _ error) {
	files, err := vfs.OS{}.List(dir)
	segments := segmentsOf(files)
	for i, s := range segments {
		if needsCopy(segments, i, l) {
			bytes += s.Size
		}
	}
	for _, f := range files {
		if strings.HasSuffix(f.Name, tmpSuffix) { // a killed export has left a part of the copy, which is removed first
			bytes -= f.Size
		}
	}
	return bytes, err
}

// rewrittenBytes estimates a coordinator's new log, which has a batch for each record.
func rewrittenBytes(live []logstate.Record) (bytes int64) {
	const recordHeaderBytes = 10
	for _, r := range live {
		bytes += int64(protocol.BatchHeaderLen + recordHeaderBytes + len(r.Key) + len(r.Value))
	}
	return bytes
}
