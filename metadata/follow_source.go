package metadata

// SourceHistory is what a mirror topic remembers of its source, in order to recognize a restore there and its consequences.
type SourceHistory struct {
	// Epochs are recent leader epochs of the source's first partitions. The mirror's own epochs do not tell them once this cluster was restored.
	Epochs []int32 `json:"epochs,omitempty"`
	// Unverified is set from a restore of the source until the mirror is known to have all records that the restore has brought back.
	Unverified bool `json:"unverified,omitempty"`
	// LostPartitions says that a restore of the source has lost partitions of the topic. If they are added again, they repeat their
	// leader epochs, so that no fetch reveals the divergence.
	LostPartitions bool `json:"lostPartitions,omitempty"`
	// Replaces says that an earlier mirror topic had this name, so consumers may still have positions in that topic.
	Replaces bool `json:"replaces,omitempty"`
}

// maxSourceEpochs bounds the size of a topic's record.
const maxSourceEpochs = 10_000

// Seeing returns the history with the source's present leader epochs.
func (h SourceHistory) Seeing(epochs []int32) SourceHistory {
	known := h.Epochs
	h.Epochs = make([]int32, min(max(len(epochs), len(known)), maxSourceEpochs))
	copy(h.Epochs, epochs)
	for n := range min(len(known), len(h.Epochs)) {
		h.Epochs[n] = max(h.Epochs[n], known[n]) // a broker of the source may have stale metadata
	}
	return h
}

// SourceEpoch is a recent leader epoch of a mirror's partition at the source. If none is stored, the mirror's own epoch stands in.
func (t *Topic) SourceEpoch(partition int32) int32 {
	if int(partition) < len(t.Source.Epochs) {
		return t.Source.Epochs[partition]
	}
	return t.Partitions[partition].LeaderEpoch
}
