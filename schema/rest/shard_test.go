package rest

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/metadata"
)

// directShard runs handlers without a log, and notes how much of the log their replies would wait for.
type directShard struct {
	runtime.Caller[*Shard]
	shard    *Shard
	readUpTo int64
}

func (d *directShard) Call(_ context.Context, _ int32, h runtime.Handler[*Shard]) (any, error) {
	r := h(d.shard, time.Time{}, 1)
	d.readUpTo = max(d.readUpTo, r.ReadUpTo)
	return r.Replies[0].Response, r.Replies[0].Err
}

func TestWhatAResponseWaitsFor(t *testing.T) {
	d := &directShard{shard: NewShard()}
	for i, producer := range []*runtime.Producer{nil, nil, {ID: 7}} {
		d.shard.Replay(int64(i), producer, runtime.Record{
			Key:   fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":"s%d","version":1,"magic":1}`, i+1),
			Value: fmt.Appendf(nil, `{"id":%d,"schema":"\"int\""}`, i+1),
		})
	}
	a, _ := newAPI()
	var leader int32
	broker := newCalls(Cluster{
		NodeID: 1, Shards: d, Image: func() *metadata.Image { return ledBy(t, 1) }, Begin: func(context.Context) {},
		CurrentImage: func(context.Context) (*metadata.Image, error) { return ledBy(t, leader), nil },
	}, a, zerolog.Nop())
	for _, c := range []struct {
		method, path, kind string
		readUpTo           int64
		err                error
	}{
		{"GET", "/schemas/ids/1", "", 1, nil},
		{"GET", "/schemas/ids/2", "", 2, nil},
		{"GET", "/subjects", "", 2, nil},
		{"POST", "/subjects/s1", "int", 1, nil},
		{"POST", "/subjects/s1/versions", "int", 1, nil},
		{"POST", "/subjects/s2/versions", "int", 2, nil},
		{"GET", "/schemas/ids/9", "", 0, kerr.NotLeaderForPartition},
		{"GET", "/subjects/s1/versions/latest", "", 0, kerr.NotLeaderForPartition},
		{"POST", "/subjects/s9", "int", 0, kerr.NotLeaderForPartition},
		{"POST", "/subjects/s3/versions", "int", 0, kerr.CoordinatorLoadInProgress},
		{"POST", "/subjects/s4/versions", "long", 0, kerr.CoordinatorLoadInProgress},
	} {
		if d.readUpTo, leader = 0, 1; errors.Is(c.err, kerr.NotLeaderForPartition) {
			leader = 2
		}
		path, _ := splitPath(c.path)
		_, err := broker.here(t.Context(), &call{Method: c.method, Path: path, Body: fmt.Appendf(nil, `{"schema":"\"%s\""}`, c.kind)})
		if !errors.Is(err, c.err) || err == nil && d.readUpTo != c.readUpTo {
			t.Errorf("%+v: waits for offset %d, %v", c, d.readUpTo, err)
		}
	}
}

func TestOnlyTheFirstRequestWaitsForALostQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		broker := newCalls(Cluster{CurrentImage: func(ctx context.Context) (*metadata.Image, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}}, nil, zerolog.Nop())
		defer broker.stop()
		waited := make(chan time.Duration)
		time.AfterFunc(time.Second, func() {
			broker.isReplaced(t.Context())
			waited <- time.Since(began) - time.Second
		})
		defer func() {
			if d := <-waited; d > 3*confirmTimeout {
				t.Errorf("a request that came during a confirmation waited %v", d)
			}
		}()
		for range 3 {
			if broker.isReplaced(t.Context()) || time.Since(began) != 2*confirmTimeout {
				t.Errorf("replaced, or a wait of %v", time.Since(began))
			}
		}
	})
}

func TestRequestsShareTheTransferOfAPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		img, transfers := ledBy(t, 2), 0
		topic := img.Topic(Topic)
		topic.Partitions = append(topic.Partitions, topic.Partitions[0])
		broker := newCalls(Cluster{NodeID: 1, Image: func() *metadata.Image { return img }, Forward: func(ctx context.Context, _ int32, _ []byte) ([]byte, error) {
			if transfers++; transfers == 1 {
				time.Sleep(12 * time.Second)
			}
			body, _ := encode(enveloped{&reply{Body: []byte(`{"endOffset":1}`)}})
			return body, ctx.Err()
		}}, nil, zerolog.Nop())
		for _, want := range []error{errNoCopy, errNoCopy, nil} {
			if _, err := broker.otherPartitions(t.Context()); !errors.Is(err, want) {
				t.Errorf("%v, want %v", err, want)
			}
		}
		if transfers != 2 {
			t.Errorf("%d transfers", transfers)
		}
	})
}
