package forward

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/storage"
)

// A producer gets the source's error if its own batch is the cause. Every other failure has one of two codes, which all clients retry
// without looking for another leader: NOT_ENOUGH_REPLICAS if the batch was not written, and REQUEST_TIMED_OUT if it may have been.

// clientError has a message for the Produce response.
func clientError(code *kerr.Error, message string) *storage.InvalidRecordError {
	return &storage.InvalidRecordError{Err: code, Message: message}
}

// linkError is a failure of forwarding itself, which the link's status reports.
type linkError struct {
	forClient *storage.InvalidRecordError
	// cause is only for operators, because it may have addresses of the source. It may be nil.
	cause error
}

func (e *linkError) Unwrap() error { return e.forClient }

func (e *linkError) Error() string {
	if e.cause == nil {
		return e.forClient.Message
	}
	return fmt.Sprintf("%s (%.300v)", e.forClient.Message, e.cause)
}

func notForwarded(reason string) *linkError {
	return &linkError{forClient: clientError(kerr.NotEnoughReplicas, "gregor has not forwarded the batch. "+reason)}
}

func outcomeUnknown(reason string) *linkError {
	return &linkError{forClient: clientError(kerr.RequestTimedOut, "gregor has forwarded the batch, but cannot acknowledge it. "+reason)}
}

func (e *linkError) because(cause error) error {
	e.cause = cause
	return e
}

func admissionError(err error) error {
	switch {
	case errors.Is(err, replication.ErrMirrorBehind):
		return notForwarded("The mirror partition is behind the source cluster, or cannot reach it.")
	case errors.Is(err, replication.ErrMirrorStopped):
		return notForwarded("The mirror partition has stopped, because the source cluster has lost records.")
	}
	return err
}

func sourceError(err error) error {
	rejection, responded := errors.AsType[*source.Rejection](err)
	_, withdrawn := errors.AsType[*linkError](err)
	switch {
	case withdrawn:
		return err
	case errors.Is(err, source.ErrNotSent):
		return notForwarded("The partition's leader in the source cluster is not available.").because(err)
	case !responded:
		return outcomeUnknown("The source cluster has not responded.").because(err)
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return notForwarded("The link's user lacks WRITE on the topic in the source cluster.")
	case errors.Is(err, kerr.NotEnoughReplicas):
		return notForwarded("The partition has too few in-sync replicas in the source cluster.")
	case rejection.Code.Retriable && !errors.Is(err, kerr.CorruptMessage):
		return outcomeUnknown("The source cluster has responded with " + rejection.Code.Message + ".")
	case rejection.Message == "" && len(rejection.Records) == 0:
		return rejection.Code
	}
	invalid := clientError(rejection.Code, rejection.Message)
	invalid.Records = rejection.Records
	return invalid
}

// mirrorError keeps the errors of this cluster's own replication, such as NOT_LEADER_OR_FOLLOWER.
func mirrorError(err error) error {
	if errors.Is(err, kerr.RequestTimedOut) {
		return outcomeUnknown("The mirror partition has not committed the batch in time.")
	}
	return err
}
