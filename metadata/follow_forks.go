package metadata

// Fork is where a mirror partition and its source have parted, because the source has lost the mirror's last records.
type Fork struct {
	// Offset is that of the first lost record.
	Offset int64 `json:"offset"`
	// EpochsBelow is as in Cut. The source writes its later records in higher epochs.
	EpochsBelow int32 `json:"epochsBelow"`
}

// Misleads reports whether a committed offset may count records that the source got after the fork. Its group would then skip the
// mirror's records at these offsets. f may be nil.
func (f *Fork) Misleads(offset int64, leaderEpoch int32) bool {
	return f != nil && offset > f.Offset && (leaderEpoch < 0 || leaderEpoch >= f.EpochsBelow)
}
