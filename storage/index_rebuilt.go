package storage

// Recovery rebuilds the indexes only from the recovery point on, and a torn index file looks like the index of a shorter segment. So
// index files that are written for older records, after a rebuild or a compaction, must appear whole or not at all.

// markRemade makes the next write of the segment's indexes replace their files.
func (s *segment) markRemade() {
	s.remade.Store(true)
	s.anyRemade.Store(true)
}

// replaceIndexFiles replaces each index file atomically. The transaction index comes first, because a missing transaction index counts
// as empty once there is an offset index. For the same reason, nothing is written before a lost transaction index has been rebuilt.
func (s *segment) replaceIndexFiles() error {
	if !s.txns.known() {
		return nil
	}
	s.remade.Store(false)
	for _, replace := range []func() error{s.txns.replaceFile, s.offsets.replaceFile, s.times.replaceFile} {
		if err := replace(); err != nil {
			s.markRemade()
			return err
		}
	}
	return nil
}

func (ix *index) replaceFile() error {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	if !ix.loaded {
		return nil
	}
	if err := writeFileAtomic(ix.fs, ix.path, ix.buf); err != nil {
		return err
	}
	ix.onDisk = len(ix.buf)
	return nil
}

func (t *txnIndex) replaceFile() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.loaded || t.onDisk == len(t.entries) && !t.dirty {
		return nil
	}
	var data []byte
	for _, e := range t.entries {
		data = appendAborted(data, e)
	}
	if err := writeFileAtomic(t.fs, t.path, data); err != nil {
		return err
	}
	t.onDisk, t.dirty = len(t.entries), false
	return nil
}
