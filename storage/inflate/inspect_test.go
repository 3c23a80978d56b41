package inflate_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/inflate"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/validate"
)

// slowInspector inspects until done is closed.
type slowInspector struct {
	done             chan struct{}
	inspecting, idle atomic.Int32
}

func (s *slowInspector) Inspect([]byte, int32, int64) error {
	s.inspecting.Add(1)
	<-s.done
	return nil
}

func (s *slowInspector) Idle(wait func()) {
	s.idle.Add(1)
	wait()
}

func TestInspectionsLeaveBuffersForOtherTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in, cfg := inflate.New(256<<20), logconfig.Default()
		cfg.Validation = logconfig.Strict
		check := func(inspector validate.Inspector) {
			batch := protocol.AppendBatch(nil, protocol.BatchParams{Codec: protocol.LZ4, BaseTimestamp: -1}, []protocol.Record{{Value: []byte("v")}})
			if err := produce(in, cfg, batch, inspector); err != nil {
				t.Error(err)
			}
		}
		slow := &slowInspector{done: make(chan struct{})}
		for range 10 {
			go check(slow)
		}
		synctest.Wait()
		check(nil)
		if slow.inspecting.Load() != 2 || slow.idle.Load() != 8 {
			t.Errorf("with four buffers, %d inspections run and %d wait", slow.inspecting.Load(), slow.idle.Load())
		}
		close(slow.done)
		synctest.Wait()
	})
}

func TestAnInspectedBatchIsLimitedByMemory(t *testing.T) {
	in := inflate.New(128 << 20)
	err := produce(in, logconfig.Default(), zstdRun(30<<20, 21), &slowInspector{})
	if !errors.Is(err, kerr.MessageTooLarge) || len(in.InspectedTurns()) > 0 {
		t.Errorf("%v, and %d tokens were not given back", err, len(in.InspectedTurns()))
	}
}
