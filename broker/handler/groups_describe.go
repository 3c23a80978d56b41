package handler

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/protocol"
)

// The shards describe up to groupsAhead groups of a request at a time, and each stops after bytesAhead. These descriptions are not yet
// counted against the response's budget.
const (
	groupsAhead = 4096
	bytesAhead  = 64 << 10
)

// groupDescriber responds to a request that describes groups of one type. T is the description of a group.
type groupDescriber[T any] struct {
	// unsupported is every group's error, unless it is nil.
	unsupported error
	describe    func(s *group.Shard, now time.Time, t runtime.Ticket, id string) runtime.Result
	failed      func(id string, code int16) T
	// response has only the given descriptions.
	response func([]T) kmsg.Response
}

// measured is a description, and the length of a response with only this description.
type measured[T any] struct {
	description *T
	bytes       int
}

func (d groupDescriber[T]) describeAll(b *Broker, r *Request, ids []string) []T {
	all, budget := make([]T, 0, len(ids)), b.responseBudget(r)
	for some := range slices.Chunk(ids, groupsAhead) {
		err := d.unsupported
		ahead := make([]measured[T], len(some))
		if err == nil && budget.left >= 0 && len(some) > 1 {
			d.readAhead(b, r, some, ahead)
		}
		for i, id := range some {
			description, bytes := ahead[i].description, ahead[i].bytes
			if err = d.unsupported; err == nil && budget.left < 0 {
				err = errResponseFull
			}
			if err == nil && description == nil {
				description, err = readGroup[*T](r.Ctx, b, id, func(s *group.Shard, now time.Time, t runtime.Ticket) runtime.Result {
					return d.describe(s, now, t, id)
				})
			}
			if err != nil {
				all = append(all, d.failed(id, protocol.Code(err)))
			} else {
				all = append(all, *description)
			}
			if bytes == 0 {
				bytes = budget.length(d.response(last(all)))
			}
			budget.spend(bytes)
		}
	}
	return all
}

// readAhead asks each shard once, because a call costs far more than the description of a small group.
func (d groupDescriber[T]) readAhead(b *Broker, r *Request, ids []string, ahead []measured[T]) {
	if b.Groups == nil {
		return
	}
	img, byShard := b.Cluster.Image(), map[int32][]int{}
	for i, id := range ids {
		shard := b.groupPartition(img, id)
		byShard[shard] = append(byShard[shard], i)
	}
	ctx, cancel := b.commitTimeout(r.Ctx)
	defer cancel()
	reads := make(map[int32]runtime.Started[*group.Shard], len(byShard))
	for shard, indexes := range byShard {
		subjects := make([]string, len(indexes))
		for n, i := range indexes {
			subjects[n] = ids[i]
		}
		reads[shard] = runtime.StartReadEach(b.Groups, shard, subjects, d.measuring())
	}
	for shard, read := range reads {
		read.Wait(ctx, nil)
		result, _ := read.Result() // the call for a single group reports the error
		found, _ := result.([]measured[T])
		for n := range found {
			ahead[byShard[shard][n]] = found[n]
		}
	}
}

// measuring returns a function for one shard's goroutine. The function reports whether its descriptions are still below bytesAhead.
func (d groupDescriber[T]) measuring() func(*group.Shard, time.Time, string) (measured[T], bool) {
	limit := bytesAhead
	one := make([]T, 1)
	response, scratch := d.response(one), []byte(nil)
	return func(s *group.Shard, now time.Time, id string) (measured[T], bool) {
		description, ok := d.describe(s, now, 0, id).Replies[0].Response.(*T)
		if !ok {
			return measured[T]{}, true
		}
		one[0] = *description
		scratch = protocol.AppendResponseBody(scratch[:0], response)
		limit -= len(scratch)
		return measured[T]{description, len(scratch)}, limit > 0
	}
}
