package short

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestCopyIsRecognizedWithAnotherSchemaID(t *testing.T) {
	original := kgo.StringRecord("\x00\x00\x00\x00\x01ada")
	for value, want := range map[string]bool{"\x00\x00\x00\x00\x07ada": true, "\x00\x00\x00\x00\x01bob": false, "ada": false} {
		if isCopy(kgo.StringRecord(value), original) != want {
			t.Errorf("%q is a copy: %v", value, !want)
		}
	}
}
