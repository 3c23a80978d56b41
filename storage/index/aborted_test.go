package index

import (
	"bytes"
	"testing"
)

func FuzzTxnIndex(f *testing.F) {
	f.Add(appendAborted(nil, AbortedTxn{7, 1, 5, 6}))
	f.Fuzz(func(t *testing.T, data []byte) {
		if entries, err := ParseAborted("x", data); err == nil {
			var out []byte
			for _, e := range entries {
				out = appendAborted(out, e)
			}
			if !bytes.Equal(out, data) {
				t.Fatalf("%x became %x", data, out)
			}
		}
	})
}
