package handler

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/internal/wire"
	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/metadata"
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
	lists       *listPool[T]
	describe    func(s *group.Shard, id string) T
	failed      func(id string, code int16) T
	// response has only the given descriptions.
	response func([]T) kmsg.Response
}

func (d groupDescriber[T]) describeAll(b *Broker, r *Request, ids []string) []T {
	list, budget := d.lists.forResponse(r), b.responseBudget(r)
	list.items = wire.Resize(list.items, len(ids))
	for start := 0; start < len(ids); start += groupsAhead {
		end := min(start+groupsAhead, len(ids))
		d.describeSome(b, r, &budget, ids[start:end], list.items[start:end])
	}
	return list.items
}

func (d groupDescriber[T]) describeSome(b *Broker, r *Request, budget *responseBudget, ids []string, into []T) {
	// A length is that of a response with only this description, or 0 if the group is not described yet.
	lengths := make([]int32, len(ids))
	if d.unsupported == nil && budget.left >= 0 && len(ids) > 1 && b.Groups != nil {
		d.readAhead(b, r, ids, into, lengths)
	}
	for i, id := range ids {
		err := d.unsupported
		if err == nil && budget.left < 0 {
			err = errResponseFull
		}
		if err == nil && lengths[i] == 0 {
			into[i], err = readGroup[T](r.Ctx, b, id, func(s *group.Shard, _ time.Time, t runtime.Ticket) runtime.Result {
				return runtime.Result{Replies: []runtime.Reply{{Ticket: t, Response: d.describe(s, id)}}}
			})
		}
		if err != nil {
			into[i] = d.failed(id, protocol.Code(err))
		}
		if lengths[i] == 0 {
			lengths[i] = int32(budget.length(d.response(into[i : i+1])))
		}
		budget.spend(int(lengths[i]))
	}
}

// readAhead asks each shard once, because a call costs far more than the description of a small group. Each shard writes only the
// elements of its own groups.
func (d groupDescriber[T]) readAhead(b *Broker, r *Request, ids []string, into []T, lengths []int32) {
	ctx, cancel := b.commitTimeout(r.Ctx)
	defer cancel()
	byShard := b.indexesByShard(ids)
	reads := make([]runtime.Started[*group.Shard], len(byShard))
	for shard, indexes := range byShard {
		if len(indexes) == 0 {
			continue
		}
		reads[shard] = runtime.StartReadCommitted(b.Groups, int32(shard), func(s *group.Shard, isCommitted func(string) bool) {
			one := make([]T, 1)
			response, scratch, left := d.response(one), make([]byte, 0, 64), bytesAhead
			for _, i := range indexes {
				if left > 0 && isCommitted(ids[i]) {
					one[0] = d.describe(s, ids[i])
					scratch = protocol.AppendResponseBody(scratch[:0], response)
					into[i], lengths[i], left = one[0], int32(len(scratch)), left-len(scratch)
				}
			}
		})
	}
	for shard, read := range reads {
		read.Wait(ctx, nil)
		if _, err := read.Result(); err != nil { // the call for a single group reports the error
			for _, i := range byShard[shard] {
				lengths[i] = 0
			}
		}
	}
}

// indexesByShard has, for each partition of the offsets topic, the indexes of the ids that belong there. Without that topic, it is empty.
func (b *Broker) indexesByShard(ids []string) [][]int32 {
	img := b.Cluster.Image()
	topic := img.Topic(metadata.OffsetsTopic)
	if topic == nil {
		return nil
	}
	byShard := make([][]int32, max(len(topic.Partitions), int(topic.Shards)))
	for i, id := range ids {
		shard := img.ShardIn(topic, id)
		if byShard[shard] == nil {
			byShard[shard] = make([]int32, 0, 2*len(ids)/len(byShard)) // the hash spreads the ids about evenly
		}
		byShard[shard] = append(byShard[shard], int32(i))
	}
	return byShard
}
