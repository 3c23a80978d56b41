package format

import "encoding/json"

// CleanShutdown is the contents of the clean-shutdown marker.
type CleanShutdown struct {
	Version int `json:"version"`
	// BrokerEpoch is -1 where the marker only says that the logs beside it need
	// no recovery, and not that the broker has all it had.
	BrokerEpoch int64 `json:"brokerEpoch"`
	// Directories are the ids of all directories that were shut down with this
	// one. Kafka has no such field.
	Directories []string `json:"directories,omitempty"`
	// digest is that of the logs in all of them. Kafka has none.
	Digest
}

// Digest sums up which logs have had records, of which topics they are and where they end. The clean-shutdown marker
// keeps it. The checkpoints cannot vouch for the logs alone, because operators remove and restore them together with logs.
// A digest does not depend on the log directory, so a log may be moved by hand.
type Digest struct {
	Hash string `json:"logs,omitempty"`
	// Ends is the sum of the log end offsets.
	Ends int64 `json:"logEnds,omitempty"`
}

func EncodeCleanShutdown(marker CleanShutdown) []byte {
	data, _ := json.Marshal(marker)
	return data
}

func ParseCleanShutdown(data []byte) (c CleanShutdown, ok bool) {
	c.BrokerEpoch = -1
	if err := json.Unmarshal(data, &c); err != nil || c.Version != 0 {
		return CleanShutdown{BrokerEpoch: -1}, false
	}
	return c, true
}
