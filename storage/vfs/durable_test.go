package vfs

import (
	"bytes"
	"errors"
	"io"
	"testing"
)

func TestDurableWritesAreReadBack(t *testing.T) {
	dir := t.TempDir()
	f, err := Bounded(OS{}, []string{dir}).Create(dir + "/file")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	want := make([]byte, 3*Page)
	for i, at := range []int{Page, 0, Page} { // beyond the end, and over pages that a read has cached
		pages := append(Pages(2*Page), bytes.Repeat([]byte{byte('a' + i)}, 2*Page)...)
		copy(want[at:], pages)
		if err := errors.Join(WriteDurably(f, pages, int64(at)), WriteBack(f, 0, Page)); err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(io.NewSectionReader(f, 0, 4*Page)); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("after write %d, the file has %d bytes, or other ones: %v", i, len(got), err)
		}
	}
}

// A disk with sectors above a page rejects direct writes as every disk rejects this one.
func TestDurableWriteThatCannotBeDirect(t *testing.T) {
	f, err := OS{}.Create(t.TempDir() + "/file")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := WriteDurably(f, []byte("odd"), 1); err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(io.NewSectionReader(f, 0, Page)); err != nil || string(got) != "\x00odd" {
		t.Errorf("the file has %q: %v", got, err)
	}
}
