package format

import "encoding/binary"

// StartNotesFile has the log starts of a log directory that its checkpoint may lack.
const StartNotesFile = "gregor.log-starts"

const (
	// The file is an array of slots, which are overwritten in place and lie within one sector each. A slot has the topic id, the
	// partition (int32), the leader epoch (int32), the log start (int64), a hash of the boot id (uint32) and a CRC-32C of these.
	// The next byte is 1 if the note also counts after a reboot. Zeros follow.
	StartSlotSize    = 64
	startNoteLength  = 36
	survivesRebootAt = startNoteLength + 4
)

// StartNote says that the records below start were deleted, the last of them in epoch. A start of 0 says nothing.
type StartNote struct {
	LogID
	Epoch          int32
	Start          int64
	Boot           uint32
	SurvivesReboot bool
}

// Encode returns the slot of a note.
func (n StartNote) Encode() []byte {
	slot := make([]byte, StartSlotSize)
	copy(slot, n.Topic[:])
	binary.BigEndian.PutUint32(slot[16:], uint32(n.Partition))
	binary.BigEndian.PutUint32(slot[20:], uint32(n.Epoch))
	binary.BigEndian.PutUint64(slot[24:], uint64(n.Start))
	binary.BigEndian.PutUint32(slot[32:], n.Boot)
	binary.BigEndian.PutUint32(slot[startNoteLength:], Checksum(slot[:startNoteLength]))
	if n.SurvivesReboot {
		slot[survivesRebootAt] = 1
	}
	return slot
}

// ParseStartNotes returns a note for each slot. That of a free or damaged slot is zero.
func ParseStartNotes(data []byte) []StartNote {
	notes := make([]StartNote, len(data)/StartSlotSize)
	for i := range notes {
		slot := data[i*StartSlotSize:]
		start := int64(binary.BigEndian.Uint64(slot[24:]))
		if start > 0 && binary.BigEndian.Uint32(slot[startNoteLength:]) == Checksum(slot[:startNoteLength]) {
			key := LogID{Topic: TopicID(slot[:16]), Partition: int32(binary.BigEndian.Uint32(slot[16:]))}
			notes[i] = StartNote{key, int32(binary.BigEndian.Uint32(slot[20:])), start, binary.BigEndian.Uint32(slot[32:]), slot[survivesRebootAt] == 1}
		}
	}
	return notes
}
