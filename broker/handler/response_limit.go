package handler

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/protocol"
)

// maxResponseBytes is the size of a response beyond which the remaining items of the request are rejected. Clients cannot
// read much larger responses: this is librdkafka's receive.message.max.bytes, and about the most that franz-go reads.
const maxResponseBytes = 100_000_000

// errResponseFull is the error of an item that no longer fits into the response. Clients do not retry after this error.
var errResponseFull = kerr.PolicyViolation

// responseBudget limits the response to a request that names many items with large results. Without the limit, a frame of 10
// KB that names one broker's configuration two thousand times gets 200 MB, and the largest frame gets more than any
// machine's memory.
type responseBudget struct {
	r       *Request
	left    int
	scratch []byte
}

func (b *Broker) responseBudget(r *Request) responseBudget {
	return responseBudget{r: r, left: b.maxResponseBytes}
}

// responseMemoryFactor is the memory that building and sending a response takes, as a multiple of the response's length.
const responseMemoryFactor = 4

// full reports whether nothing more fits after part, a response that holds only the item that was added last (see last).
func (r *responseBudget) full(part kmsg.Response) bool {
	r.spend(r.length(part))
	return r.left < 0
}

func (r *responseBudget) length(part kmsg.Response) int {
	r.scratch = protocol.AppendResponseBody(r.scratch[:0], part)
	return len(r.scratch)
}

func (r *responseBudget) spend(bytes int) {
	r.left -= bytes
	if r.left >= 0 && r.r.take(responseMemoryFactor*bytes) != nil {
		r.left = -1
	}
}

// last is the last element of s, if it has any.
func last[T any](s []T) []T { return s[max(0, len(s)-1):] }
