package rpc

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// request is what all layouts of a request have in common, and where they put the body.
type request struct {
	Name string `json:"name"`
	// TimeoutMs is how long the caller waits. It is 0 if the caller has no deadline, or does not send it.
	TimeoutMs int64           `json:"timeoutMs"`
	Args      json.RawMessage `json:"args"`
	Question  json.RawMessage `json:"question"`

	whole []byte
}

// response is the same for a response. Code is 0 if the call succeeded.
type response struct {
	Code    int16           `json:"code,omitempty"`
	Text    string          `json:"text,omitempty"`
	Results json.RawMessage `json:"results,omitempty"`
	Result  json.RawMessage `json:"result,omitempty"`
}

// rejection returns the response to a request that has reached no handler.
func rejection(code *kerr.Error) []byte { return fmt.Appendf(nil, `{"code":%d}`, code.Code) }

func (l Layout) encodeRequest(ctx context.Context, name string, req any) ([]byte, error) {
	body, err := json.Marshal(req)
	if err != nil {
		return nil, err
	}
	message := fmt.Appendf(make([]byte, 0, len(body)+maxName), `{"name":%q`, name)
	if deadline, ok := ctx.Deadline(); ok {
		message = fmt.Appendf(message, `,"timeoutMs":%d`, max(1, time.Until(deadline).Milliseconds()))
	}
	switch {
	case l.nested:
		return fmt.Appendf(message, `,"question":%s}`, body), nil
	case !l.flat:
		return fmt.Appendf(message, `,"args":%s}`, body), nil
	case string(body) != "{}":
		message = append(message, ',')
	}
	return append(message, body[1:]...), nil
}

func (l Layout) decodeRequest(m *request, req any) error {
	switch {
	case l.flat:
		return json.Unmarshal(m.whole, req)
	case l.nested:
		return json.Unmarshal(m.Question, req)
	}
	return json.Unmarshal(m.Args, req)
}

func (l Layout) encodeResponse(resp any, failure error) []byte {
	if failure != nil {
		return encodeError(failure)
	}
	body, err := json.Marshal(resp)
	switch {
	case err != nil:
		return encodeError(fmt.Errorf("encode the response: %w", err))
	case l.flat:
		return body
	case l.wrapped:
		return fmt.Appendf(nil, `{"result":{"Value":%s}}`, body)
	case l.nested:
		return fmt.Appendf(nil, `{"result":%s}`, body)
	}
	return fmt.Appendf(nil, `{"results":%s}`, body)
}

func encodeError(failure error) []byte {
	r := response{Code: codeOf(failure), Text: failure.Error()}
	// The code's own text is left out. But UNSUPPORTED_VERSION without a text would say that there is no handler.
	if r.Text == errorOf(r.Code, "").Error() && r.Code != kerr.UnsupportedVersion.Code {
		r.Text = ""
	}
	message, _ := json.Marshal(r) // a number and texts
	return message
}

// decodeResponse returns the error that a response reports, or ErrNoResponse if the message is not a response.
func (l Layout) decodeResponse(message []byte, resp any) error {
	var r response
	if !l.flat || !bytes.HasPrefix(message, []byte("[")) && string(message) != "null" { // a flat response may be a list
		if err := json.Unmarshal(message, &r); err != nil {
			return unreadable(err)
		}
	}
	body := r.Results
	switch {
	case r.Code == kerr.UnsupportedVersion.Code && r.Text == "":
		return ErrUnknownCall
	case r.Code != 0:
		return errorOf(r.Code, r.Text)
	case l.flat:
		body = message
	case l.wrapped:
		var wrapper struct{ Value json.RawMessage }
		if err := json.Unmarshal(r.Result, &wrapper); err != nil {
			return unreadable(err)
		}
		body = wrapper.Value
	case l.nested:
		body = r.Result
	}
	if body == nil {
		return unreadable(errors.New("it has neither a result nor an error"))
	}
	if err := json.Unmarshal(body, resp); err != nil {
		return unreadable(err)
	}
	return nil
}

func unreadable(err error) error { return noResponse{fmt.Errorf("cannot read the response: %w", err)} }
