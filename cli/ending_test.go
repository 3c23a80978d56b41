package cli

import (
	"context"
	"net"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// franz-go rejects these records before it buffers them, so its own Flush does not wait for their callbacks.
func TestFlushWaitsForRejectedRecords(t *testing.T) {
	refuse := func(context.Context, string, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED }
	dial := func(opts ...kgo.Opt) (*kgo.Client, error) { return kgo.NewClient(append(opts, kgo.Dialer(refuse))...) }
	for _, topic := range []string{"", strings.Repeat("x", 250)} {
		synctest.Test(t, func(t *testing.T) {
			p, err := NewProducer(Properties{}, "", dial)
			if err != nil {
				t.Fatal(err)
			}
			defer p.Close()
			var rejection error
			p.Send(t.Context(), &kgo.Record{Topic: topic}, func(_ *kgo.Record, err error) {
				time.Sleep(time.Second) // a callback that is slower than Flush, in simulated time
				rejection = err
			})
			if err := p.Flush(t.Context()); err != nil || rejection == nil {
				t.Errorf("Flush returned %v, and the record has the error %v", err, rejection)
			}
		})
	}
}
