package migrate

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sort"

	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/migrate/internal/transfer"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// measure finds out which files can get a second name, and whether there is room for the others. To another file system nothing
// goes unless somebody chose that: it may take hours, and the disk of the system.
func (p *Plan) measure(chosen bool) error {
	need := map[uint64]int64{} // by file system
	var problems []error
	for i := range p.Moves {
		m := &p.Moves[i]
		if m.Logs == nil {
			continue
		}
		above := transfer.Existing(m.To)
		from, err := transfer.Device(m.From)
		if err != nil {
			return err
		}
		to, err := transfer.Device(above)
		if err != nil {
			return err
		}
		m.links = from == to
		if !m.links && !chosen {
			problems = append(problems, fmt.Errorf("%s is a file system of its own, so that everything would be copied to %s: move Kafka's files into a directory below it, as docs/migration.md shows, or choose where to copy them with --to", m.From, m.To))
			continue
		}
		if err := m.findApart(to); err != nil {
			return err
		}
		if len(m.apart) > 0 && !chosen {
			problems = append(problems, fmt.Errorf("%s has links to replicas on another file system, which would be copied to %s: name that with --to if they shall, or move them back: %s", m.From, m.To, transfer.List(names(m.apart))))
		}
		for _, l := range m.Logs.Logs {
			for _, f := range l.Files {
				if p.Running {
					f.Size = sizeAfterStop(filepath.Join(m.From, l.String(), f.Name), f.Size)
				}
				if f.Sealed && !f.Link && m.linkable(&l) {
					m.Linked += f.Size
				} else {
					m.Copied += f.Size
				}
			}
		}
		need[to] += m.Copied
		if _, usable, err := (vfs.OS{}).Usage(above); err == nil && need[to] > usable {
			problems = append(problems, fmt.Errorf("%s has room for %s, and %s would be copied there: a directory on the file system of %s needs hardly any", above, text.Size(usable), text.Size(need[to]), m.From))
		}
	}
	return errors.Join(problems...)
}

// sizeAfterStop is the size that a file of a running Kafka will have. Kafka fills the indexes of an
// active segment with zeros up to their limit, 10 MiB each, and cuts these off when it stops.
func sizeAfterStop(path string, size int64) int64 {
	entrySize := map[string]int64{".index": 8, ".timeindex": 12}[filepath.Ext(path)]
	if entrySize == 0 {
		return size
	}
	f, err := os.Open(path)
	if err != nil {
		return size
	}
	defer f.Close()
	unused := func(i int) bool {
		var entry [12]byte
		_, _ = f.ReadAt(entry[:entrySize], int64(i)*entrySize) // what Kafka has cut off since stays zero
		return entry == [12]byte{}
	}
	entries := int(size / entrySize)
	if entries == 0 || !unused(entries-1) {
		return size
	}
	return int64(sort.Search(entries, unused)) * entrySize
}

// findApart finds the replicas that are not on the file system to which the others are brought.
func (m *Move) findApart(to uint64) error {
	m.apart = map[storage.TopicPartition]bool{}
	if !m.links {
		return nil
	}
	for _, l := range m.Logs.Logs {
		on, err := transfer.Device(filepath.Join(m.From, l.String()))
		if errors.Is(err, fs.ErrNotExist) {
			continue // Kafka is running, and has deleted it since
		}
		if err != nil {
			return err
		}
		if on != to {
			m.apart[l.TopicPartition] = true
		}
	}
	return nil
}

func names(logs map[storage.TopicPartition]bool) (out []string) {
	for tp := range logs {
		out = append(out, tp.String())
	}
	slices.Sort(out)
	return out
}
