// Package requests has the administrative requests that the console, the short commands and Kafka's tools share: those for topics,
// settings, offsets, groups, transactions, ACLs, quotas and SCRAM credentials. It prints nothing.
//
// Each request has the version in which the console sends it. The commands' client chooses its own.
package requests

import (
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/protocol"
)

// Client sends a request to a broker that can serve it.
type Client interface {
	kmsg.Requestor
	// ErrorFor words an error code for the caller's users. The message is nil if the broker has sent none.
	ErrorFor(code int16, message *string) error
}

// result is the error of a response, or of one of its parts. It is nil for the code 0.
func result(c Client, code int16, message *string) error {
	if code == 0 {
		return nil
	}
	if message != nil && *message == "" {
		message = nil
	}
	return c.ErrorFor(code, message)
}

// worded is for the error of a request that got no response, which may have a code too.
func worded(c Client, err error) error {
	if known, ok := errors.AsType[*kerr.Error](err); ok {
		return c.ErrorFor(known.Code, nil)
	}
	return err
}

func namesOf[T any](all []T, name func(T) string) (names []string) {
	for _, one := range all {
		names = append(names, name(one))
	}
	return names
}

func orEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

func inOrder(partitions map[protocol.TopicPartition]int64) []protocol.TopicPartition {
	return slices.SortedFunc(maps.Keys(partitions), protocol.TopicPartition.Compare)
}
