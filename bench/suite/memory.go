package suite

import (
	"io"
	"os"
	"path/filepath"

	"github.com/gregor-broker/gregor/bench/machine"
)

// TouchMemory fills the memory that nobody uses, except what the run itself
// needs, with page cache, and lets the page cache use the rest once. On a
// virtual machine memory that the guest has not used for a while belongs to the
// host, and whoever touches it next pays many times what writing a page costs:
// more than all that is measured here. The fill is clean and goes where someone
// needs the memory.
func (b *Bench) TouchMemory() error {
	need := 8 * b.Size
	f, err := os.Create(filepath.Join(b.Dir, "fill"))
	if err != nil {
		return err
	}
	defer f.Close()
	chunk := make([]byte, machine.Megabyte)
	if fill := machine.FreeMemory() - need; fill > 0 && b.Fill {
		if err := f.Truncate(fill); err != nil { // a hole, which costs no disk
			return err
		}
		if _, err := io.CopyBuffer(struct{ io.Writer }{io.Discard}, struct{ io.Reader }{f}, chunk); err != nil {
			return err
		}
	}
	return b.WarmMemory(need)
}

// WarmMemory writes and deletes a file, so that the next size bytes of page cache are pages that were just in use. A virtual
// machine returns free pages to its host within seconds, so each subject needs this right before it is measured.
func (b *Bench) WarmMemory(size int64) error {
	chunk := make([]byte, machine.Megabyte)
	t, err := os.Create(filepath.Join(b.Dir, "touch"))
	if err != nil {
		return err
	}
	defer os.Remove(t.Name())
	defer t.Close()
	for n := int64(0); n < size; n += machine.Megabyte {
		if _, err := t.Write(chunk); err != nil {
			return err
		}
	}
	return nil
}
