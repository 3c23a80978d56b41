package rpc

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

var (
	// ErrNoResponse says that no response arrived, or none that could be read. The node may have carried out the request.
	// The error also wraps its cause.
	ErrNoResponse = errors.New("no response")
	// ErrNotSent is the cause of an ErrNoResponse if the node cannot have received the request, so that the outcome is known.
	ErrNotSent = errors.New("not sent")
	// ErrUnknownCall says that a node has no handler for a call: it lacks the role or the setting that the call needs, or the
	// call is newer than the node's release. The error is also an UNSUPPORTED_VERSION.
	ErrUnknownCall = errors.New("does not know the call")
	// ErrObsolete says that the state of the cluster for which a request was made has ended.
	ErrObsolete = errors.New("the request is obsolete")
)

// codeObsolete is the code of ErrObsolete. Codes of our own are below -1, so that Kafka never assigns them.
const codeObsolete = -2

// Errorf returns an error with a code for programs, and a text for people that does not name the code. The code is a
// *kerr.Error or ErrObsolete.
func Errorf(code error, format string, args ...any) error {
	return &codedError{code, fmt.Sprintf(format, args...)}
}

type codedError struct {
	// code is nil for an error that has only a text.
	code error
	text string
}

func (e *codedError) Error() string { return e.text }
func (e *codedError) Unwrap() error { return e.code }

// codeOf returns the code that stands for an error in a response. If an error wraps several codes, the first one counts.
func codeOf(err error) int16 {
	if k, ok := errors.AsType[*kerr.Error](err); ok && k.Code != 0 {
		return k.Code
	}
	if errors.Is(err, ErrObsolete) {
		return codeObsolete
	}
	return kerr.UnknownServerError.Code
}

// errorOf is the inverse of codeOf.
func errorOf(code int16, text string) error {
	switch {
	case text == "":
		if code == codeObsolete {
			return ErrObsolete
		}
		return kerr.ErrorForCode(code)
	case code == codeObsolete:
		return &codedError{ErrObsolete, text}
	case code == kerr.UnknownServerError.Code:
		return &codedError{nil, text} // the handler's error had no code either
	}
	return &codedError{kerr.ErrorForCode(code), text}
}

type noResponse struct{ cause error }

func (e noResponse) Error() string   { return e.cause.Error() }
func (e noResponse) Unwrap() []error { return []error{ErrNoResponse, e.cause} }

// noLeader is the cause of the ErrNoResponse from a negative node.
type noLeader struct{}

func (noLeader) Error() string {
	return "a partition has no leader: " + kerr.LeaderNotAvailable.Error()
}
func (noLeader) Unwrap() []error { return []error{ErrNotSent, kerr.LeaderNotAvailable} }

type unknownCall struct {
	node int32
	name string
}

func (e unknownCall) Error() string {
	return fmt.Sprintf("broker %d %v %q", e.node, ErrUnknownCall, e.name)
}
func (unknownCall) Unwrap() []error { return []error{ErrUnknownCall, kerr.UnsupportedVersion} }

// FromBroker names the broker in the error of a call, for callers that ask several brokers. It returns nil for nil.
func FromBroker(broker int32, err error) error {
	if err == nil || errors.Is(err, ErrNoResponse) || errors.Is(err, ErrUnknownCall) {
		return err // these name the broker already
	}
	return fmt.Errorf("broker %d: %w", broker, err)
}

// nodeErrors is the error of AskEach.
type nodeErrors struct {
	joined error
	// byNode is nil for the nodes that succeeded.
	byNode []error
}

func (e nodeErrors) Error() string { return e.joined.Error() }
func (e nodeErrors) Unwrap() error { return e.joined }

// AllAre reports whether every node that failed in Ask or AskEach did so with one of the targets. errors.Is would
// report whether any node did. AllAre is false for nil.
func AllAre(err error, targets ...error) bool {
	if each, ok := errors.AsType[nodeErrors](err); ok {
		return !slices.ContainsFunc(each.byNode, func(err error) bool { return err != nil && !AllAre(err, targets...) })
	}
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}
