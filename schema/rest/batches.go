package rest

import (
	"context"

	"github.com/gregor-broker/gregor/schema/registry"
)

// batchRecords keeps a batch of tombstones far below the default of max.message.bytes.
const batchRecords = 500

// runInBatches repeats a change that deletes versions until all its records are written, and returns the first response.
func (r *request) runInBatches(ctx context.Context, c change) (first any, _ error) {
	type partial struct{ response any }
	for {
		response, err := r.run(ctx, func(s *registry.State) (any, []registry.Record, error) {
			response, records, err := c(s)
			if len(records) > 2*batchRecords { // The last batch has versions too, so that a subject's settings go with them.
				return partial{response}, records[:batchRecords], err
			}
			return response, records, err
		})
		p, more := response.(partial)
		if more {
			response = p.response
		}
		if first == nil {
			first = response
		}
		if err != nil || !more {
			return first, err
		}
	}
}
