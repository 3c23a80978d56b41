package kafka_test

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/brokertest"
	"github.com/gregor-broker/gregor/protocol"
)

func TestFindHangingConnectsOnceForAllProducers(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	b := brokertest.Start(t, brokertest.With("log.dirs", dir))
	b.CreateTopic("orders", 1)
	b.Stop()
	var log []byte
	for i := range int64(3) {
		log = protocol.AppendBatch(log, protocol.BatchParams{
			BaseOffset: i, BaseTimestamp: time.Now().Add(-time.Hour).UnixMilli(), Transactional: true, Producer: &protocol.Producer{ID: 4711 + i},
		}, []protocol.Record{{}})
	}
	if err := errors.Join(os.WriteFile(dir+"/orders-0/00000000000000000000.log", log, 0o600), os.Remove(dir+"/.kafka_cleanshutdown")); err != nil {
		t.Fatal(err)
	}
	b.Restart()
	// Each connection for administrative calls begins with this request.
	connections := b.Inject(brokertest.Fault{API: "DescribeCluster", Delay: time.Millisecond})
	newShell(t, b).expect(0, "kafka-transactions SERVER find-hanging --topic orders", "4711", "4712", "4713")
	if n := connections.Hits(); n != 1 {
		t.Errorf("%d connections", n)
	}
}
