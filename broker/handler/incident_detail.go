package handler

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage"
)

// incidentDetail is the message for the log and the doctor. It names the rejected value where the response does not.
func incidentDetail(r *Request, resp kmsg.Response, f *Failure, now time.Time) string {
	if join, ok := r.Body.(*kmsg.JoinGroupRequest); ok && f.Code == kerr.InvalidSessionTimeout.Message {
		return fmt.Sprintf("session.timeout.ms is %d", join.SessionTimeoutMillis)
	}
	if start, ok := r.Body.(*kmsg.InitProducerIDRequest); ok && f.Code == kerr.InvalidTransactionTimeout.Message {
		return fmt.Sprintf("transaction.timeout.ms is %d", start.TransactionTimeoutMillis)
	}
	switch resp := resp.(type) {
	case *kmsg.AlterConfigsResponse, *kmsg.IncrementalAlterConfigsResponse, *kmsg.DescribeConfigsResponse:
		return "" // the message may repeat a password
	case *kmsg.CreateDelegationTokenResponse:
		if resp.ErrorCode == kerr.DelegationTokenRequestNotAllowed.Code && !r.Conn.Groups.IsZero() {
			return groupsPreventToken
		}
	case *produceResponse:
		// The response has no message for most errors. That of a failed disk may name another topic's file.
		if e := kerr.TypedErrorForCode(protocol.Code(resp.failed)); e != nil && e.Message == f.Code && len(resp.Topics) == 1 && e != kerr.KafkaStorageError {
			return appendFailure(resp.failed, now)
		}
	}
	return f.Text
}

// appendFailure prefers the reason of the first invalid record to the message about the whole batch.
func appendFailure(err error, now time.Time) string {
	switch invalid, ok := errors.AsType[*storage.InvalidRecordError](err); {
	case ok && invalid.Timestamp != nil:
		return explainTimestamp(*invalid.Timestamp, now)
	case ok && len(invalid.Records) > 0:
		return invalid.Records[0].Message
	}
	return err.Error()
}

// explainTimestamp names the unit in which a rejected timestamp is a plausible time.
func explainTimestamp(value int64, received time.Time) string {
	const plausible = 10 * 365 * 24 * time.Hour
	for unit, meant := range map[string]time.Time{"seconds": time.Unix(value, 0), "microseconds": time.UnixMicro(value), "nanoseconds": time.Unix(0, value)} {
		if meant.Sub(received).Abs() < plausible {
			return fmt.Sprintf("the timestamp %d looks like %s", value, unit)
		}
	}
	return fmt.Sprintf("the timestamp %d is %s, and arrived at %s", value, time.UnixMilli(value).UTC().Format(time.RFC3339), received.UTC().Format(time.RFC3339))
}
