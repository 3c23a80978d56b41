package replication

import (
	"testing"
	"testing/synctest"

	"github.com/gregor-broker/gregor/storage"
)

func TestAFetchIsWokenOnceForARequest(t *testing.T) {
	p := ledBy1(t, 1, 2)
	for name, wake := range map[string]func(*Wakeups){
		"by the request":                  (*Wakeups).Flush,
		"by others while the first hangs": func(*Wakeups) { produce(t, p, 1) },
	} {
		synctest.Test(t, func(t *testing.T) {
			w, woken := NewWatcher(), make(chan bool, 1)
			defer w.Watch(p, BoundLogEnd, nil).Close()
			go func() { woken <- w.Wait(t.Context(), 1, nil) }()
			synctest.Wait()
			var wakeups Wakeups
			if _, err := p.Append(batchOf(1, "v"), AppendOptions{Acks: 1, Version: 9, Origin: storage.Client, Wakeups: &wakeups}); err != nil {
				t.Fatal(err)
			}
			if synctest.Wait(); len(woken) > 0 {
				t.Error("the first append has woken the fetch")
			}
			wake(&wakeups)
			if synctest.Wait(); len(woken) == 0 {
				t.Errorf("the fetch is not woken %s", name)
			}
			wakeups.Flush()
		})
	}
}
