package short

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestPaceAllowsNoBurstAfterAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := pace{rate: 10}
		for range 2 {
			began := time.Now()
			for range 21 {
				if err := p.wait(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			if took := time.Since(began); took != 2*time.Second {
				t.Errorf("21 records took %v", took)
			}
			time.Sleep(time.Minute)
		}
	})
}
