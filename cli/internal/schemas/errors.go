package schemas

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregor-broker/gregor/broker/secure"
)

// requestError is a request that has failed. Its text names the registry, and says what to do.
type requestError struct {
	host  string
	cause error
}

// explain wraps an error of the registry's client.
func (r *Registry) explain(err error) error {
	if err == nil {
		return nil
	}
	if request, ok := errors.AsType[*url.Error](err); ok {
		err = request.Err
	}
	if _, isNoJSON := errors.AsType[*json.SyntaxError](err); isNoJSON {
		err = errors.New("the response is not JSON")
	}
	return &requestError{r.host, err}
}

func (e *requestError) Unwrap() error { return e.cause }

func (e *requestError) Error() string {
	switch response, responded := errors.AsType[*sr.ResponseError](e.cause); {
	case secure.Refused(e.cause):
		return fmt.Sprintf("the schema registry at %s: %v; its TLS settings begin with %sssl", e.host, e.cause, propertyPrefix)
	case errors.Is(e.cause, context.DeadlineExceeded):
		return fmt.Sprintf("the schema registry at %s did not respond in time (--timeout)", e.host)
	case responded && response.StatusCode == http.StatusUnauthorized:
		return fmt.Sprintf("the schema registry at %s needs valid credentials: name it with --registry, and set basic.auth.user.info=USER:PASSWORD in the client file, "+
			"or basic.auth.credentials.source=SASL_INHERIT for the password of the Kafka connection", e.host)
	case responded && response.ErrorCode == 0: // the body may be a whole web page
		return fmt.Sprintf("%s responds with %d %s, and not as a schema registry does", e.host, response.StatusCode, http.StatusText(response.StatusCode))
	}
	return fmt.Sprintf("the schema registry at %s: %v", e.host, e.cause)
}

// unusableError is about a schema that exists, but is invalid or lacks a reference. It hides its cause, because a missing
// reference must not count as a missing subject.
type unusableError struct{ error }

// hasStatus says that a registry, and not a proxy in front of it, has responded with one of some statuses.
func hasStatus(err error, statuses ...int) bool {
	response, ok := errors.AsType[*sr.ResponseError](err)
	return ok && response.ErrorCode != 0 && slices.Contains(statuses, response.StatusCode)
}

// IsNotFound says that the registry has no such subject, version or id.
func IsNotFound(err error) bool { return hasStatus(err, http.StatusNotFound) }

// IsFailure says that a request has failed for a reason that says nothing about a schema.
func IsFailure(err error) bool {
	return errors.As(err, new(*requestError)) && !IsNotFound(err) && !isRejection(err)
}

// IsForbidden says that the registry does not show something to this client.
func IsForbidden(err error) bool { return hasStatus(err, http.StatusForbidden) }

// isRejection says that the registry finds a schema incompatible or invalid.
func isRejection(err error) bool {
	return hasStatus(err, http.StatusConflict, http.StatusUnprocessableEntity)
}

// isUnreadable says that the registry works, but has no usable schema for this client.
func isUnreadable(err error) bool {
	return IsNotFound(err) || IsForbidden(err) || errors.As(err, new(unusableError))
}

// lacksRoute is for a request about something that is known to exist.
func lacksRoute(err error) bool {
	response, ok := errors.AsType[*sr.ResponseError](err)
	return ok && slices.Contains([]int{http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusNotImplemented}, response.StatusCode)
}
