package handler

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage"
)

// incidentDetail is the message for the log and the doctor. It names the rejected value where the response does not.
func incidentDetail(r *Request, resp kmsg.Response, f *Failure) string {
	if join, ok := r.Body.(*kmsg.JoinGroupRequest); ok && f.Code == kerr.InvalidSessionTimeout.Message {
		return fmt.Sprintf("session.timeout.ms is %d", join.SessionTimeoutMillis)
	}
	if start, ok := r.Body.(*kmsg.InitProducerIDRequest); ok && f.Code == kerr.InvalidTransactionTimeout.Message {
		return fmt.Sprintf("transaction.timeout.ms is %d", start.TransactionTimeoutMillis)
	}
	switch resp := resp.(type) {
	case *kmsg.AlterConfigsResponse, *kmsg.IncrementalAlterConfigsResponse, *kmsg.DescribeConfigsResponse:
		return "" // the message may repeat a password
	case *produceResponse:
		// The response has no message for most errors. That of a failed disk may name another topic's file.
		if e := kerr.TypedErrorForCode(protocol.Code(resp.failed)); e != nil && e.Message == f.Code && len(resp.Topics) == 1 && e != kerr.KafkaStorageError {
			return appendFailure(resp.failed)
		}
	}
	return f.Text
}

// appendFailure prefers the reason of the first invalid record to the message about the whole batch.
func appendFailure(err error) string {
	if invalid, ok := errors.AsType[*storage.InvalidRecordError](err); ok && len(invalid.Records) > 0 {
		return invalid.Records[0].Message
	}
	return err.Error()
}
