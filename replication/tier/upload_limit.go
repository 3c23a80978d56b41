package tier

import (
	"context"

	"github.com/gregor-broker/gregor/internal/pace"
)

// uploadLimit divides one rate among all uploads. Bundles and restore points go first, because new records have no backup until they are
// stored, and dozens of objects often fall due together. Objects keep at least a quarter of the rate.
type uploadLimit struct {
	rate        func() int64
	all, backup *pace.Pacer
}

func newUploadLimit(rate func() int64) *uploadLimit {
	return &uploadLimit{rate: rate, all: newPacer(rate), backup: newPacer(func() int64 {
		whole := rate()
		return whole - whole/4
	})}
}

func (l *uploadLimit) waitForBackup(ctx context.Context, bytes int) error {
	err := l.backup.Wait(ctx, bytes)
	l.all.SetRate(float64(l.rate()))
	l.all.Charge(int64(bytes))
	return err
}
