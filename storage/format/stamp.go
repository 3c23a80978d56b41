package format

import (
	"bytes"
	"fmt"
	"hash/crc32"
)

// Stamp says how recently a log directory was part of its cluster. The cluster compares the stamp with the metadata, and so
// notices a disk that was replaced or restored from a snapshot, and metadata that was restored. Zero means unknown.
type Stamp struct {
	// BrokerEpoch is the last epoch that the broker was granted while it had the directory.
	BrokerEpoch int64
	// MetadataWrite is the number of the last controller write that the broker is known to have applied.
	MetadataWrite int64
}

// StampFile has the Stamp of a log directory.
const StampFile = "gregor.stamp"

const (
	// The file has two slots of one disk sector each, which are overwritten in turn. So a new stamp needs no free space, and a
	// write that a power cut tears leaves the previous stamp.
	stampSlots     = 2
	stampSlotBytes = 512
	stampFormat    = "sequence=%d broker.epoch=%d metadata.write=%d"
)

// StampSlot is one version of a stamp. The slot with the highest sequence is valid; sequence 0 stands for no file.
type StampSlot struct {
	Sequence int64
	Stamp
}

// EncodeFile returns a new file, which has the stamp in all slots.
func (s StampSlot) EncodeFile() []byte { return bytes.Repeat(s.Encode(), stampSlots) }

// Position is where the slot belongs in the file.
func (s StampSlot) Position() int64 { return s.Sequence % stampSlots * stampSlotBytes }

// Encode returns the bytes of the slot.
func (s StampSlot) Encode() []byte {
	text := fmt.Appendf(nil, stampFormat, s.Sequence, s.BrokerEpoch, s.MetadataWrite)
	text = fmt.Appendf(text, " crc=%08x", crc32.ChecksumIEEE(text))
	return fmt.Appendf(nil, "%-*s\n", stampSlotBytes-1, text)
}

// ParseStamp returns the newest intact slot of a stamp file, or the zero value if no slot is intact.
func ParseStamp(data []byte) (newest StampSlot) {
	for n := 0; n < stampSlots && len(data) >= stampSlotBytes; n, data = n+1, data[stampSlotBytes:] {
		var s StampSlot
		text := data[:stampSlotBytes]
		_, err := fmt.Sscanf(string(text), stampFormat, &s.Sequence, &s.BrokerEpoch, &s.MetadataWrite)
		if err == nil && bytes.Equal(s.Encode(), text) && s.Sequence > newest.Sequence {
			newest = s
		}
	}
	return newest
}
