package source

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
)

func threeWrites() (writes []*Write) {
	for partition := range int32(3) {
		writes = append(writes, &Write{PartitionID: metadata.PartitionID{Topic: metadata.ID{1}, Partition: partition}, topic: "orders"})
	}
	return writes
}

// responseToTwo rejects partition 1, acknowledges partition 0, and leaves partition 2 out.
func responseToTwo(version int16) []byte {
	resp := kmsg.ProduceResponse{Version: version, Topics: []kmsg.ProduceResponseTopic{{Topic: "orders", TopicID: metadata.ID{1}, Partitions: []kmsg.ProduceResponseTopicPartition{
		{Partition: 1, ErrorCode: kerr.InvalidRecord.Code, ErrorMessage: new("no key"), ErrorRecords: []kmsg.ProduceResponseTopicPartitionErrorRecord{{RelativeOffset: 4}}},
		{Partition: 0, BaseOffset: 7, LogAppendTime: 8, LogStartOffset: 2},
	}}}}
	for i := range resp.Topics[0].Partitions {
		resp.Topics[0].Partitions[i].CurrentLeader.Default() // or kmsg writes this tagged field also in a version that lacks it
	}
	return resp.AppendTo(nil)
}

func TestReadProduceResponse(t *testing.T) {
	for version := spoken[kmsg.Produce].min; version <= spoken[kmsg.Produce].max; version++ {
		writes := threeWrites()
		if _, err := readProduceResponse(responseToTwo(version), version, writes); err != nil {
			t.Fatal(version, err)
		}
		if w := writes[0]; w.Err != nil || w.BaseOffset != 7 || w.LogAppendTime != 8 || w.LogStartOffset != 2 {
			t.Errorf("v%d: %+v", version, w)
		}
		if r, ok := errors.AsType[*Rejection](writes[1].Err); !ok || r.Message != "no key" || r.Records[0].Index != 4 || writes[2].Err == nil {
			t.Errorf("v%d: %+v and %v", version, r, writes[2].Err)
		}
	}
}

func FuzzReadProduceResponse(f *testing.F) {
	f.Add(responseToTwo(9), int16(9))
	f.Add(responseToTwo(producesByID), int16(producesByID))
	f.Fuzz(func(t *testing.T, body []byte, version int16) {
		writes := threeWrites()
		throttle, err := readProduceResponse(body, version, writes)
		if err != nil {
			return
		}
		if throttle < 0 || throttle > maxMuteTime {
			t.Errorf("the throttle time is %v", throttle)
		}
		for _, w := range writes {
			if w.Err == nil && w.BaseOffset < 0 {
				t.Errorf("%+v is acknowledged without an offset", w)
			}
		}
	})
}

func TestThrottledSocketHasTheRequestsOfOneClient(t *testing.T) {
	ofAnn, ofBob := &produceCall{route: produceRoute{client: "ann"}}, &produceCall{route: produceRoute{client: "bob"}}
	for name, test := range map[string]struct {
		throttledAgo time.Duration
		next         *produceCall
		waits        bool
	}{
		"another client":        {time.Second, ofBob, true},
		"the same client":       {time.Second, ofAnn, false},
		"after the quota's end": {quotaLasts, ofBob, false},
	} {
		c := &produceConn{producer: &Producer{}, sent: []*produceCall{ofAnn}, unsent: []*produceCall{test.next}, throttledUntil: time.Now().Add(-test.throttledAgo)}
		if pause := c.sendPause(); pause > 0 != test.waits {
			t.Errorf("%s: the pause is %v", name, pause)
		}
	}
}
