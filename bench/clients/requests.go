package clients

import (
	"io"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Encode is a request as it goes over the wire.
func Encode(req kmsg.Request, correlation int32) []byte {
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID("gregor-bench")).AppendRequest(nil, req, correlation)
}

// decode reads an answer that came as a frame.
func decode(frame []byte, resp kmsg.Response) error {
	head := 4 // correlation id
	if resp.IsFlexible() {
		head++ // no tags
	}
	if len(frame) < head {
		return io.ErrUnexpectedEOF
	}
	return resp.ReadFrom(frame[head:])
}

// Ask sends a request and reads its answer.
func (c *RawConn) Ask(req kmsg.Request) (kmsg.Response, error) {
	if err := c.Write(Encode(req, 1)); err != nil {
		return nil, err
	}
	frame, err := c.frame()
	if err != nil {
		return nil, err
	}
	resp := req.ResponseKind()
	return resp, decode(frame, resp)
}

// Exchange sends an encoded request and reads its response.
func Exchange(conn io.ReadWriter, request []byte, resp kmsg.Response) error {
	if _, err := conn.Write(request); err != nil {
		return err
	}
	frame, err := ReadFrame(conn)
	if err != nil {
		return err
	}
	return decode(frame, resp)
}
