package cleaner

import (
	"encoding/json"

	agreed "github.com/gregor-broker/gregor/internal/compaction"
	"github.com/gregor-broker/gregor/storage/format"
)

// This file stores a log's state under the rules of internal/compaction, with its Notes. The file is first written when the state
// has more than a foreign offset, or when a search has lowered that offset. Nothing is known about the gaps of a log that is loaded
// without the file.

// compactionRecord is the contents of format.CompactionFile.
type compactionRecord struct {
	Version    int   `json:"version"`
	Clean      int64 `json:"cleanOffset"`
	Removal    int64 `json:"removalOffset"`
	Basis      int64 `json:"basisOffset"`
	BasisEpoch int32 `json:"basisEpoch"`
	Origin     int64 `json:"origin"`
	Foreign    int64 `json:"foreignOffset"`
	Notes
}

const compactionVersion = 1

func EncodeState(s agreed.State, notes Notes) []byte {
	data, _ := json.Marshal(compactionRecord{ //nolint:errchkjson // numbers always encode
		compactionVersion, s.Clean, s.Removal, s.Basis.Offset, s.Basis.Epoch, s.Origin, s.Foreign, notes,
	})
	return append(data, '\n')
}

func ParseState(name string, data []byte) (agreed.State, Notes, error) {
	var r compactionRecord
	if err := json.Unmarshal(data, &r); err != nil {
		return agreed.State{}, Notes{}, &format.CorruptError{File: name, Reason: err.Error()}
	}
	s := agreed.State{Clean: r.Clean, Removal: r.Removal, Basis: agreed.Position{Offset: r.Basis, Epoch: r.BasisEpoch}, Origin: r.Origin, Foreign: r.Foreign}
	if r.Version != compactionVersion || !s.Valid() {
		return agreed.State{}, Notes{}, &format.CorruptError{File: name, Reason: "unknown version, or offsets that contradict each other"}
	}
	return s, r.Within(s), nil
}
