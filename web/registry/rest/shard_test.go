package rest

import (
	"context"
	"errors"
	"fmt"
	"testing"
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
	replaced := newCalls(Cluster{
		NodeID: 1, Shards: d, Image: func() *metadata.Image { return ledBy(t, 1) }, Begin: func(context.Context) {},
		CurrentImage: func(context.Context) (*metadata.Image, error) { return ledBy(t, 2), nil },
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
		{"POST", "/subjects/s3/versions", "int", 0, kerr.CoordinatorLoadInProgress},
		{"POST", "/subjects/s4/versions", "long", 0, kerr.CoordinatorLoadInProgress},
	} {
		d.readUpTo = 0
		path, _ := splitPath(c.path)
		_, err := replaced.here(t.Context(), &call{Method: c.method, Path: path, Body: fmt.Appendf(nil, `{"schema":"\"%s\""}`, c.kind)})
		if !errors.Is(err, c.err) || err == nil && d.readUpTo != c.readUpTo {
			t.Errorf("%+v: waits for offset %d, %v", c, d.readUpTo, err)
		}
	}
}
