package adminhttp

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestPreStopLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, looks := time.Now(), 0
		p := &PreStop{StillNeeded: func() error {
			if looks++; time.Since(began) < 2*time.Second {
				return errors.New("needed")
			}
			return nil
		}}
		expect := func(wait string, status int) {
			w := httptest.NewRecorder()
			if p.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/prestop?wait="+wait, nil)); w.Code != status {
				t.Errorf("wait=%s: %d, want %d", wait, w.Code, status)
			}
		}
		for _, wait := range []string{"30", "-1s", "2h"} {
			expect(wait, http.StatusBadRequest)
		}
		expect("1s", http.StatusServiceUnavailable)
		var calls sync.WaitGroup
		for range maxPreStopCalls {
			calls.Go(func() { expect("", http.StatusOK) })
		}
		synctest.Wait()
		expect("", http.StatusTooManyRequests)
		calls.Wait()
		expect("0s", http.StatusOK)
		if looks > 10 {
			t.Errorf("%d looks in two seconds", looks)
		}
	})
}
