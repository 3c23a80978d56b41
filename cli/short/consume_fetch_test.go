package short

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/cli"
)

func TestFetchesShrinkWhenBatchesExpand(t *testing.T) {
	sizer := &fetchSizer{brokers: map[int32]bool{}}
	client, err := kgo.NewClient(kgo.WithHooks(sizer), kgo.DisableClientMetrics())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for _, step := range []struct{ brokers, expansion, want int32 }{{1, 1, largestFetch}, {1, 40, fetchMemory / 40}, {3, 40, fetchMemory / 120}, {3, 1, largestFetch}} {
		for i := range int32(100) {
			batch := kgo.FetchBatchMetrics{NumRecords: 10, CompressedBytes: 1 << 20 / int(step.expansion), UncompressedBytes: 1 << 20}
			sizer.OnFetchBatchRead(kgo.BrokerMetadata{NodeID: i % step.brokers}, "t", 0, batch)
		}
		if got := client.OptValue(kgo.FetchMaxBytes).(int32); got < step.want*9/10 || got > step.want*11/10 {
			t.Errorf("%+v: fetches %d bytes", step, got)
		}
	}
	if fetchSizeOptions(cli.Properties{"fetch.max.bytes": "1"}) != nil {
		t.Error("the user's fetch.max.bytes is replaced")
	}
}
