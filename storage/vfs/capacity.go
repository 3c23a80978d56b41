package vfs

import "syscall"

// SetCapacity limits the file system to a number of bytes in all files together. A write beyond the limit writes what fits and
// fails with ENOSPC. Directories, and files that have no name any more, take no space. Clones keep the capacity.
func (m *Mem) SetCapacity(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.size, m.limited = bytes, true
}

// fit returns the size to which a file can grow that wants to have size bytes, and an error if that is less. Under mu.
func (m *Mem) fit(n *memNode, size int64) (int64, error) {
	have := int64(len(n.data))
	if !m.limited || size <= have {
		return size, nil
	}
	if most := have + max(m.size-m.root.bytes(), 0); most < size {
		return most, syscall.ENOSPC
	}
	return size, nil
}
