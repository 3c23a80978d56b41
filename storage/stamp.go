package storage

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path"
	"slices"
	"sync"
)

// stampFile has the Stamp of a log directory.
const stampFile = "gregor.stamp"

const (
	// The file has two slots of one disk sector each, which are overwritten in turn. So a new stamp needs no free space, and a
	// write that a power cut tears leaves the previous stamp.
	stampSlots     = 2
	stampSlotBytes = 512
	stampFormat    = "sequence=%d broker.epoch=%d metadata.write=%d"
)

// Stamp says how recently a log directory was part of its cluster. The cluster compares the stamp with the metadata, and so
// notices a disk that was replaced or restored from a snapshot, and metadata that was restored. Zero means unknown.
type Stamp struct {
	// BrokerEpoch is the last epoch that the broker was granted while it had the directory.
	BrokerEpoch int64
	// MetadataWrite is the number of the last controller write that the broker is known to have applied.
	MetadataWrite int64
}

// dirStamp is the stamp of one log directory. Its stamp is zero until it is read.
type dirStamp struct {
	dir openedDir
	// writing is held during a write. mu is never held during I/O, so that a stalled disk does not block readers.
	writing sync.Mutex
	mu      sync.Mutex
	slot    stampSlot
}

// stampSlot is one version of a stamp. The slot with the highest sequence is valid; sequence 0 stands for no file.
type stampSlot struct {
	sequence int64
	Stamp
}

// get returns the stamp that the disk has.
func (s *dirStamp) get() Stamp { return s.current().Stamp }

func (s *dirStamp) current() stampSlot {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.slot
}

func (s *dirStamp) set(slot stampSlot) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.slot = slot
}

// encodeFile returns a new file, which has the stamp in all slots.
func (s stampSlot) encodeFile() []byte { return bytes.Repeat(s.format(), stampSlots) }

// position is where the slot belongs in the file.
func (s stampSlot) position() int64 { return s.sequence % stampSlots * stampSlotBytes }

// format returns the bytes of the slot.
func (s stampSlot) format() []byte {
	text := fmt.Appendf(nil, stampFormat, s.sequence, s.BrokerEpoch, s.MetadataWrite)
	text = fmt.Appendf(text, " crc=%08x", crc32.ChecksumIEEE(text))
	return fmt.Appendf(nil, "%-*s\n", stampSlotBytes-1, text)
}

// parseStamp returns the newest intact slot of a stamp file, or the zero value if no slot is intact.
func parseStamp(data []byte) (newest stampSlot) {
	for n := 0; n < stampSlots && len(data) >= stampSlotBytes; n, data = n+1, data[stampSlotBytes:] {
		var s stampSlot
		text := data[:stampSlotBytes]
		_, err := fmt.Sscanf(string(text), stampFormat, &s.sequence, &s.BrokerEpoch, &s.MetadataWrite)
		if err == nil && bytes.Equal(s.format(), text) && s.sequence > newest.sequence {
			newest = s
		}
	}
	return newest
}

func newStampFile(dir openedDir) *dirStamp { return &dirStamp{dir: dir} }

// read loads the stamp. A damaged file counts as a missing one.
func (s *dirStamp) read() error {
	data, err := readFile(s.dir.fs, s.name(), smallFileLimit)
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !isCorrupt(err) {
		return err
	}
	s.set(parseStamp(data))
	return nil
}

func (s *dirStamp) name() string { return path.Join(s.dir.path, stampFile) }

// write changes the stamp durably.
func (s *dirStamp) write(change func(*Stamp)) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	if err := s.dir.err(); err != nil {
		return err
	}
	old := s.current()
	next := stampSlot{sequence: old.sequence + 1, Stamp: old.Stamp}
	if change(&next.Stamp); next.Stamp == old.Stamp {
		return nil
	}
	var err error
	if old.sequence == 0 {
		err = writeFileAtomic(s.dir.fs, s.name(), next.encodeFile())
	} else {
		err = s.overwrite(next)
	}
	if err != nil {
		return s.dir.fail(err)
	}
	s.set(next)
	return nil
}

func (s *dirStamp) overwrite(slot stampSlot) error {
	f, err := s.dir.fs.OpenOrCreate(s.name())
	if err != nil {
		return err
	}
	if err = writeFull(f, slot.format(), slot.position()); err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// Stamp combines the stamps of the usable log directories. MetadataWrite is the highest of all. BrokerEpoch is the lowest of the
// directories that have been in use, so it also holds for a log that a restored disk lacks. An empty directory that was added to
// log.dirs changes nothing. LogsByStamp has the later epochs that hold for some logs.
func (m *Manager) Stamp() (all Stamp) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	var epochs []int64
	for _, d := range m.dirs {
		if d.err() != nil {
			continue
		}
		s := d.stamp.get()
		all.MetadataWrite = max(all.MetadataWrite, s.MetadataWrite)
		if d.wasInUse || d.logs > 0 || s.BrokerEpoch > 0 {
			epochs = append(epochs, s.BrokerEpoch)
		}
	}
	if len(epochs) > 0 {
		all.BrokerEpoch = slices.Min(epochs)
	}
	return all
}

// LogsByStamp returns the logs whose directories have a later broker epoch than that of Stamp, by that epoch and sorted as Logs.
func (m *Manager) LogsByStamp() map[int64][]*Log {
	lowest, logs := m.Stamp().BrokerEpoch, map[int64][]*Log{}
	for _, l := range m.Logs() {
		if epoch := l.dir.stamp.get().BrokerEpoch; epoch > lowest && l.dir.err() == nil {
			logs[epoch] = append(logs[epoch], l)
		}
	}
	return logs
}

// inheritLowestStamp gives a directory the lowest broker epoch of all if it has received a log by hand, because that log may come
// from any of the disks. Only the checkpoints tell such a log from the directory's own logs, so the change must be durable before a
// checkpoint is written.
func (m *Manager) inheritLowestStamp(d *logDir, lowest int64) error {
	received := func(l *Log) bool {
		_, listed := d.written[highWatermarkFile][l.tp]
		return l.dir == d && (!listed || d.clean && l.shortened)
	}
	if d.stamp.get().BrokerEpoch <= lowest || !slices.ContainsFunc(m.all(), received) {
		return nil
	}
	return d.stamp.write(func(s *Stamp) { s.BrokerEpoch = lowest })
}

// StampBrokerEpoch syncs the epoch into every usable log directory. The broker must not serve in that epoch before the call has
// succeeded. A directory that cannot be written goes offline, which is no error here. An error means that a directory is still in use
// and has its old stamp, for example because the process is out of file descriptors. The caller should then try again.
func (m *Manager) StampBrokerEpoch(epoch int64) error {
	errs := make([]error, len(m.dirs))
	var wg sync.WaitGroup
	for i, d := range m.dirs {
		wg.Go(func() {
			err := d.stamp.write(func(s *Stamp) { s.BrokerEpoch = epoch })
			if lacksSpace(err) {
				_ = d.fail(err) // waiting for space would keep the broker from serving its other directories
			}
			if d.err() == nil {
				errs[i] = err
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}
