package validation

import (
	"encoding/binary"
	"time"
)

// Kafka Streams appends timestamps to a serialized key: the start of a time window, or the end and the start of a session.
const (
	timestampSize  = 8
	mostTimestamps = 2
	// windowReachMs is how far a window may be from its record's timestamp, which a copy or a processor can have replaced. The bound
	// tells a window from a field that the schema lacks: a double that is round, or was a float, reads as a time before 2005.
	windowReachMs = int64(20 * 365 * 24 * time.Hour / time.Millisecond)
)

// endsWithWindow reports whether a key ends with so many timestamps that can be the window of a record.
func endsWithWindow(key []byte, timestamps int, recordMs int64) bool {
	if len(key) < timestamps*timestampSize {
		return false
	}
	for i := range timestamps {
		ms := int64(binary.BigEndian.Uint64(key[len(key)-(i+1)*timestampSize:]))
		isUnlimited := ms == 0 && timestamps == 1 // the default start of UnlimitedWindows
		if !isUnlimited && (ms < recordMs-windowReachMs || ms > recordMs+windowReachMs) {
			return false
		}
	}
	return true
}

// judgeKey accepts a key that fits only without a window. That is a doubt, because a consumer needs a windowed deserializer for it.
func (in *inspection) judgeKey(key []byte, header schemaHeader, recordMs int64) verdict {
	whole := in.judge(&in.key, key, header)
	if whole.reason != invalidPayload {
		return whole
	}
	for timestamps := 1; timestamps <= mostTimestamps && endsWithWindow(key, timestamps, recordMs); timestamps++ {
		if v := in.judge(&in.key, key[:len(key)-timestamps*timestampSize], header); !v.reason.isInvalid() {
			if v.reason == fits {
				v.reason = windowedKey
			}
			return v
		}
	}
	return whole
}
