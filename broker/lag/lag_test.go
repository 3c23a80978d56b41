package lag

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/tiertest"
)

func TestADeadlineReturnsWhatWasFound(t *testing.T) {
	for name, coordinator := range map[string]int32{"the coordinator leads": 1, "another broker leads": 2} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := tiertest.New(t, tiertest.Options{Partitions: 2})
				b.Partition(0).Fill(30, 10)
				b.Partition(1).Fill(30, 10)
				b.Disk.SetRule(func(op vfs.Op) *vfs.Fault {
					if op.Kind == vfs.OpRead && strings.Contains(op.Name, tiertest.Topic+"-1") {
						return &vfs.Fault{Until: t.Context().Done()}
					}
					return nil
				})
				meter := Meter{NodeID: coordinator, Image: b.Image, Partitions: b.Partitions}
				meter.Ask = func(ctx context.Context, _ int32, positions []Position) ([]*Unread, error) {
					unread := meter.Answer(ctx, positions)
					time.Sleep(100 * time.Millisecond) // the response's way back, in simulated time
					return unread, ctx.Err()
				}
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
				defer cancel()
				quick, slow, caughtUp := Position{tiertest.Topic, 0, 5}, Position{tiertest.Topic, 1, 5}, Position{tiertest.Topic, 1, 30}
				found := meter.Measure(ctx, []Position{quick, slow, caughtUp})
				if at := found[quick].Timestamp; at == nil || *at != 1005 {
					t.Errorf("before the slow read: %+v, want the time 1005", found[quick])
				}
				if got, ok := found[slow]; ok {
					t.Errorf("the slow read has the result %+v", got)
				}
				if got := found[caughtUp]; got != (Unread{End: 30}) {
					t.Errorf("a position that needs no read: %+v, want the end 30", got)
				}
			})
		})
	}
}

func TestBoundsAreNotThoseOfAnotherTopicWithTheSameName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := tiertest.New(t, tiertest.Options{Partitions: 1})
		b.Partition(0).Fill(3, 1)
		meter := Meter{NodeID: 1, Image: b.Image, Partitions: b.Partitions}
		bounds := Bounds(meter.Measure(t.Context(), []Position{EndOf(tiertest.Topic, 0)}))
		topic := *b.Image().Topic(tiertest.Topic)
		if start, end, known := bounds.Of(&topic, 0); !known || start != 0 || end == 0 {
			t.Errorf("the log is from %d to %d, known: %v", start, end, known)
		}
		topic.ID[0]++
		if _, _, known := bounds.Of(&topic, 0); known {
			t.Error("the bounds are known for a successor of the topic")
		}
	})
}
