package short

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gregor-broker/gregor/admin/recordjson"
)

const (
	openTransactions doubt = "open-transactions"
	sameTopic        doubt = "same-topic"
)

var copyDoubts = []string{string(expiredRecords), string(missingValues), string(openTransactions), string(sameTopic), string(unknownKeys)}

// check rejects a record whose copy would not last, or would not mean the same.
func (c *copying) check(r *recordjson.Record) error {
	if year := r.Time.UTC().Year(); !r.Time.IsZero() && (year < firstYear || year > lastYear) {
		return fmt.Errorf("time: the year %d is not between %d and %d; add --new-timestamps", year, firstYear, lastYear)
	}
	if isEmptyDeadLetter(r) {
		cause := errors.New("the dead-letter record lacks the content of its original, which its headers name")
		if err := c.allowed.reject(missingValues, cause); err != nil {
			return err
		}
	}
	return c.checkAge(r.Time)
}

// isEmptyDeadLetter says that a share group has written a record without the key and the value of the original.
func isEmptyDeadLetter(r *recordjson.Record) bool {
	if r.Key.Bytes != nil || r.Value.Bytes != nil {
		return false
	}
	return slices.ContainsFunc(r.Headers, func(h recordjson.Header) bool { return h.Key == "__dlq.errors.offset" })
}
