package protocol

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
)

// MalformedError means that the bytes received are not a valid request: the client
// is broken or hostile, no response is possible, and the connection must be
// closed, as Kafka does.
type MalformedError struct {
	Key, Version int16
	// Offset is where in the body (or, for a header, in the frame) reading
	// stopped.
	Offset int
	Reason string
}

func (e *MalformedError) Error() string {
	return fmt.Sprintf("protocol: malformed request (key %d, version %d) at byte %d: %s",
		e.Key, e.Version, e.Offset, e.Reason)
}

// Unwrap makes a malformed request an INVALID_REQUEST for those who ask for a
// Kafka code.
func (*MalformedError) Unwrap() error { return kerr.InvalidRequest }

// Code returns the Kafka error code of err: 0 for nil, the code of the first
// *kerr.Error in its chain, else UNKNOWN_SERVER_ERROR.
func Code(err error) int16 {
	if err == nil {
		return 0
	}
	var ke *kerr.Error
	if errors.As(err, &ke) {
		return ke.Code
	}
	return kerr.UnknownServerError.Code
}

// explainedError is a Kafka error with an explanation for the client and the log.
type explainedError struct {
	code *kerr.Error
	msg  string
}

func (e *explainedError) Error() string { return e.code.Message + ": " + e.msg }
func (e *explainedError) Unwrap() error { return e.code }

// Errorf returns an error that wraps a Kafka error code, and whose text begins with the name of that code.
func Errorf(code *kerr.Error, format string, args ...any) error {
	return &explainedError{code: code, msg: fmt.Sprintf(format, args...)}
}
