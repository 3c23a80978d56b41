package backup

import "testing"

func TestCleanupCountsItsDeletions(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.expireFirstObject()
		l.point()
		l.age()
		deleted := l.cleanUp()
		if got := l.term.Deletes(); got.All != (Deletes{Requests: int64(deleted)}) || len(got.Topics) != 1 || got.Topics["t"] != (Deletes{Requests: 1}) {
			t.Errorf("%+v after %d deletions", got, deleted)
		}
	})
}
