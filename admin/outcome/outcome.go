// Package outcome says what became of a change that a user asked for. The console and the commands use it, so that neither reports
// "nothing was changed" unless that is known.
package outcome

import (
	"cmp"
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/text"
)

// Kind is the result of a change.
type Kind int

const (
	// Unknown means that the change may have been applied, or may still be applied.
	Unknown Kind = iota
	// Refused means that nothing was changed.
	Refused
	// PartlyDone means that at least one part was applied, and at least one was not confirmed.
	PartlyDone
	Done
)

// Of judges the error of a request that was sent. Only an error code with which brokers reject a request before they act is a refusal.
func Of(err error) Kind {
	if err == nil {
		return Done
	}
	if judged, ok := errors.AsType[*Error](err); ok {
		return judged.Kind
	}
	code, ok := errors.AsType[*kerr.Error](err)
	if !ok {
		return Unknown
	}
	switch code.Code {
	case kerr.UnknownTopicOrPartition.Code, kerr.UnknownTopicID.Code, kerr.NotEnoughReplicas.Code, kerr.CorruptMessage.Code, kerr.ThrottlingQuotaExceeded.Code:
		return Refused
	case kerr.UnknownServerError.Code, kerr.BrokerNotAvailable.Code:
		return Unknown
	}
	if code.Retriable { // A leader also returns these codes after an append, for example when it loses its leadership.
		return Unknown
	}
	return Refused
}

// Error is a change that was not done completely.
type Error struct {
	Kind Kind
	// Parts has sentences that name the parts by their results. It is empty if all parts have the same result.
	Parts string
	Cause error
}

func (e *Error) Error() string { return e.Cause.Error() }
func (e *Error) Unwrap() error { return e.Cause }

// Refusal marks an error that came before anything was changed.
func Refusal(err error) error { return &Error{Kind: Refused, Cause: err} }

// Explain appends the results of a change's parts, if they differ, to the text of its error.
func Explain(text string, err error) string {
	if judged, ok := errors.AsType[*Error](err); ok && judged.Parts != "" {
		return strings.TrimSuffix(text, ".") + ". " + judged.Parts
	}
	return text
}

// ErrNoResponse is the error of a part that a response leaves out.
var ErrNoResponse = errors.New("The broker's response lacks a part of the request.")

// Tally sums up the parts of a change, such as partitions.
type Tally struct {
	names [Done + 1][]string
	cause error
}

// Add notes the result of one part.
func (t *Tally) Add(name string, err error) {
	kind := Of(err)
	t.names[kind], t.cause = append(t.names[kind], name), cmp.Or(t.cause, err)
}

// Err is nil if all parts were done, and an *Error otherwise.
func (t *Tally) Err() error {
	if t.cause == nil {
		return nil
	}
	e := &Error{Kind: Refused, Cause: t.cause}
	if len(t.names[Done]) > 0 {
		e.Kind = PartlyDone
	} else if len(t.names[Unknown]) > 0 {
		e.Kind = Unknown
	}
	var sentences []string
	for i, kind := range []Kind{Done, Unknown, Refused} {
		if names := t.names[kind]; len(names) > 0 {
			sentences = append(sentences, []string{"Applied", "Unknown", "Not applied"}[i]+": "+text.List(names, mostNamed)+".")
		}
	}
	if len(sentences) > 1 {
		e.Parts = strings.Join(sentences, " ")
	}
	return e
}

const mostNamed = 50
