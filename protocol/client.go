package protocol

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The client's side of the protocol, for raw clients in tests and benchmarks
// and for brokers that ask other brokers.

// AppendRequest appends the whole frame of a request: its size, header and
// body. Key and version come from the request, not from the header.
// A request with a string that is too long for the protocol gets no body, so the broker rejects the request.
func AppendRequest(dst []byte, h Header, r kmsg.Request) []byte {
	start := len(dst)
	dst = append(dst, 0, 0, 0, 0)
	h.Key, h.Version = r.Key(), r.GetVersion()
	dst = appendHeader(dst, h)
	if with := r.AppendTo(dst); with != nil {
		dst = with
	}
	putFrameSize(dst[start:])
	return dst
}

func appendHeader(dst []byte, h Header) []byte {
	dst = binary.BigEndian.AppendUint16(dst, uint16(h.Key))
	dst = binary.BigEndian.AppendUint16(dst, uint16(h.Version))
	dst = binary.BigEndian.AppendUint32(dst, uint32(h.CorrelationID))
	headerVersion, known := requestHeaderVersion(h.Key, h.Version)
	if !known || headerVersion >= 1 {
		if h.HasClientID || h.ClientID != "" {
			dst = binary.BigEndian.AppendUint16(dst, uint16(len(h.ClientID)))
			dst = append(dst, h.ClientID...)
		} else {
			dst = append(dst, 0xff, 0xff)
		}
	}
	if headerVersion >= 2 {
		dst = append(dst, 0)
	}
	return dst
}

// ReadResponseHeader splits a response frame (without its size) into the
// correlation id and the body, which aliases the frame.
func ReadResponseHeader(frame []byte, key int16, flexible bool) (correlationID int32, body []byte, err error) {
	if len(frame) < 4 {
		return 0, nil, fmt.Errorf("protocol: response header of %d bytes", len(frame))
	}
	correlationID = int32(binary.BigEndian.Uint32(frame))
	s := scanner{body: frame, at: 4, budget: scanBudget(len(frame))}
	if flexible && key != apiVersionsKey {
		s.tags(nil)
	}
	if s.fault != "" {
		return correlationID, nil, fmt.Errorf("protocol: response header: %s", s.fault)
	}
	return correlationID, frame[s.at:], nil
}

// ReadResponse decodes a response frame (without its size) into r, whose
// version must be that of the request, and returns the correlation id.
// Byte slices in r alias the frame.
//
// The body is passed to kmsg unchecked, so use ReadResponse only for responses
// from a trusted broker, and [DecodeResponse] for the others.
func ReadResponse(frame []byte, r kmsg.Response) (correlationID int32, err error) {
	correlationID, body, err := ReadResponseHeader(frame, r.Key(), r.IsFlexible())
	if err != nil {
		return correlationID, err
	}
	if err := r.ReadFrom(body); err != nil {
		return correlationID, fmt.Errorf("protocol: response (key %d, version %d): %w", r.Key(), r.GetVersion(), err)
	}
	return correlationID, nil
}

// DecodeResponse is [Decode] for the body of a response, which it decodes into r. The version of r must be that of the request.
// It knows only the APIs in responseSchemas, and fails with UNSUPPORTED_VERSION for the others.
func DecodeResponse(body []byte, r kmsg.Response) error {
	key, version := r.Key(), r.GetVersion()
	schema := schemaIn(responseSchemas[:], key, version)
	if schema == nil || version > r.MaxVersion() {
		return errUnsupported(key, version)
	}
	s := scanner{
		body:      body,
		budget:    budgetUpTo(responseBudgetCeiling, len(body)),
		maxThings: math.MaxInt, // unlike those of a request, they cause no further work
		version:   int8(version),
		flexible:  version >= int16(schema.flexible),
	}
	if s.fields(schema.fields); s.fault != "" {
		return fmt.Errorf("version %d, at byte %d: %s", version, s.at, s.fault)
	}
	if err := r.ReadFrom(body[:s.at]); err != nil {
		return fmt.Errorf("version %d: %w", version, err)
	}
	if s.notUTF8 {
		sanitize(r)
	}
	return nil
}
