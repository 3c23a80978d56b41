package work

import (
	"testing"

	"github.com/gregor-broker/gregor/compat-tests/chaos/history"
)

func TestDecodeComparesPadding(t *testing.T) {
	value := encode(&history.Sent{Value: 7, Padded: true})
	if got := Decode(value); got != 7 {
		t.Errorf("an intact record has the number %d, want 7", got)
	}
	if got := Decode(value[:len(value)-1]); got != -1 {
		t.Errorf("a truncated record has the number %d, want -1", got)
	}
	value[len(value)-1] ^= 1
	if got := Decode(value); got != -1 {
		t.Errorf("a changed record has the number %d, want -1", got)
	}
}
