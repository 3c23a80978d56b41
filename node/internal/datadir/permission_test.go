package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"testing"
)

func TestUnreadableMetadataIsNotCalledDamaged(t *testing.T) {
	_, err := Judge(Survey{metadata: "/m", damage: fmt.Errorf("open /m/db: %w", fs.ErrPermission)})
	if !errors.Is(err, fs.ErrPermission) || strings.Contains(err.Error(), "damaged") {
		t.Error(err)
	}
}
