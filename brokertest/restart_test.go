package brokertest_test

import (
	"context"
	"os/exec"
	"sync"
	"testing"

	"github.com/gregor-broker/gregor/brokertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// A child process shares the broker's lock and listeners from its fork until its exec.
func TestRestartWhileTheTestStartsPrograms(t *testing.T) {
	program, err := exec.LookPath("true")
	if err != nil {
		t.Skip("only Unix forks, and has the program true")
	}
	b := brokertest.Start(t)
	ctx, stop := context.WithCancel(t.Context())
	var starting sync.WaitGroup
	defer starting.Wait()
	defer stop()
	starting.Go(func() {
		for ctx.Err() == nil {
			_ = exec.CommandContext(ctx, program).Run()
		}
	})
	address := b.Addr()
	for range testutil.Size(10, 100) {
		b.Restart()
	}
	if b.Addr() != address {
		t.Errorf("the broker moved from %s to %s", address, b.Addr())
	}
}
