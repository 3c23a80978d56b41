package protocol

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Decode decodes a request body. Byte slices in the result alias body; strings
// are copies.
//
// Whatever the body claims, decoding takes at most a fixed multiple of the body's
// length in memory and time. Bytes after the request are ignored, and bytes
// that are not UTF-8 are replaced in strings, both as Kafka does; null in a
// field that is not nullable is an error.
//
// The error is a [*MalformedError], or wraps UNSUPPORTED_VERSION for a key or
// version that cannot be decoded. More versions can be decoded than are served:
// for example Produce v0 to v2, which Kafka has to recognize and reject.
func Decode(key, version int16, body []byte) (kmsg.Request, error) {
	return DecodeAdmitted(key, version, body, nil)
}

// Admission decides whether a request may take memory.
type Admission interface {
	// Admit is told how many bytes decoding takes beyond the body, at most, and how many
	// elements the request's arrays have together. Its error ends the decoding.
	Admit(memory, things int) error
}

// DecodeAdmitted is [Decode] for a request that needs an admission, if that is not nil.
func DecodeAdmitted(key, version int16, body []byte, admission Admission) (kmsg.Request, error) {
	r := kmsg.RequestForKey(key)
	if r == nil {
		return nil, errUnsupported(key, version)
	}
	r.SetVersion(version)
	if err := decodeInto(r, body, admission); err != nil {
		return nil, err
	}
	return r, nil
}

func decodeInto(r kmsg.Request, body []byte, admission Admission) error {
	key, version := r.Key(), r.GetVersion()
	schema := schemaFor(key, version)
	if schema == nil || version > r.MaxVersion() {
		return errUnsupported(key, version)
	}
	s := scanner{
		body:      body,
		budget:    scanBudget(len(body)),
		maxThings: mostThings,
		version:   int8(version),
		flexible:  version >= int16(schema.flexible),
	}
	s.fields(schema.fields)
	if s.fault != "" {
		return s.error(key, version)
	}
	if admission != nil {
		if err := admission.Admit(scanBudget(len(body))-s.budget, s.things); err != nil {
			return err
		}
	}
	if err := r.ReadFrom(body[:s.at]); err != nil {
		// The walk and kmsg disagree about the form of this request.
		return &MalformedError{Key: key, Version: version, Offset: s.at, Reason: err.Error()}
	}
	if s.notUTF8 {
		sanitize(r)
	}
	return nil
}

func errUnsupported(key, version int16) error {
	return fmt.Errorf("protocol: key %d, version %d: %w", key, version, kerr.UnsupportedVersion)
}
