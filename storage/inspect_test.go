package storage

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/protocol"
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
		in, cfg := newInflater(256<<20), DefaultLogConfig()
		cfg.Validation = Strict
		check := func(inspector Inspector) {
			batch := protocol.AppendBatch(nil, protocol.BatchParams{Codec: protocol.LZ4, BaseTimestamp: -1}, []protocol.Record{{Value: []byte("v")}})
			if _, err := checkClient(batch, &TopicPartition{}, &cfg, &checkOptions{fromClient: true, Inspector: inspector}, in); err != nil {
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
	l := configuredLog(t, DefaultLogConfig())
	l.inflater = newInflater(128 << 20)
	_, err := l.Check(zstdRun(30<<20, 21), AppendOptions{Version: 9, Inspector: &slowInspector{}})
	if !errors.Is(err, kerr.MessageTooLarge) || len(l.inflater.inspected) > 0 {
		t.Errorf("%v, and %d tokens were not given back", err, len(l.inflater.inspected))
	}
}
