package short

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/admin/recordjson"
)

const openTransactions doubt = "open-transactions"

var copyDoubts = []string{string(expiredRecords), string(missingValues), string(openTransactions)}

// check rejects a record whose copy would not last, or would not mean the same.
func (c *copying) check(ctx context.Context, r *recordjson.Record) error {
	if year := r.Time.UTC().Year(); !r.Time.IsZero() && (year < firstYear || year > lastYear) {
		return fmt.Errorf("time: the year %d is not between %d and %d; add --new-timestamps", year, firstYear, lastYear)
	}
	if isEmptyDeadLetter(r) {
		cause := errors.New("the dead-letter record lacks the content of its original, which its headers name")
		if err := c.allowed.reject(missingValues, cause); err != nil {
			return err
		}
	}
	return c.delivery.checkAge(ctx, r.Time, c.timeOfPoll, c.allowed, "raise retention.ms, leave the record out with --from, or add --new-timestamps")
}

// timeOfPoll asks the clock once for each poll, which saves some percent of the CPU time with small records.
func (c *copying) timeOfPoll() time.Time {
	if c.polled.IsZero() {
		c.polled = time.Now()
	}
	return c.polled
}

// isEmptyDeadLetter says that a share group has written a record without the key and the value of the original.
func isEmptyDeadLetter(r *recordjson.Record) bool {
	if r.Key.Bytes != nil || r.Value.Bytes != nil {
		return false
	}
	return slices.ContainsFunc(r.Headers, func(h recordjson.Header) bool { return h.Key == "__dlq.errors.offset" })
}
