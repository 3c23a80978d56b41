package schemas

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/internal/backoff"
)

// The statuses and the number of retries are those of Confluent's clients, and the pauses are their averages.
const (
	defaultRetries           = 3
	firstPause, longestPause = 500 * time.Millisecond, 10 * time.Second
)

var retriableStatuses = []int{
	http.StatusRequestTimeout, http.StatusTooManyRequests, http.StatusInternalServerError,
	http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout,
}

// failover sends a request to one address of a registry after the other, and pauses only when all have failed. Any request may be
// repeated, because a second registration of a schema changes nothing.
type failover struct {
	client    *http.Client
	addresses []*url.URL
	retries   int
	// retryFor is the time after which no further round begins, or 0 for no limit.
	retryFor time.Duration
	// working is the index of the address that responded last, so that a lost machine costs only one timeout.
	working atomic.Int32
}

// RoundTrip implements http.RoundTripper. Of the request's URL, it uses only the path and the query.
func (f *failover) RoundTrip(req *http.Request) (*http.Response, error) {
	pause := backoff.Backoff{First: firstPause, Longest: longestPause}
	first, count := int(f.working.Load()), len(f.addresses)
	mayRecover := false
	began := time.Now()
	for attempt := 0; ; attempt++ {
		index := (first + attempt) % count
		resp, err := f.send(req, f.addresses[index])
		if err == nil && !slices.Contains(retriableStatuses, resp.StatusCode) {
			f.working.Store(int32(index))
			return resp, nil
		}
		mayRecover = mayRecover || !secure.Refused(err)
		var wait time.Duration
		if endsRound := attempt%count == count-1; endsRound {
			wait = pause.Next()
			outOfTime := f.retryFor > 0 && time.Since(began)+wait >= f.retryFor
			if attempt/count >= f.retries || !mayRecover || outOfTime {
				return resp, err
			}
		}
		if err == nil {
			_ = resp.Body.Close() // only the last response is reported
		}
		if err := backoff.Sleep(req.Context(), wait); err != nil {
			return nil, err
		}
	}
}

func (f *failover) send(original *http.Request, address *url.URL) (_ *http.Response, err error) {
	req := original.Clone(original.Context())
	req.URL, req.Host = address.JoinPath(original.URL.EscapedPath()), ""
	req.URL.RawQuery = original.URL.RawQuery
	if original.GetBody != nil {
		if req.Body, err = original.GetBody(); err != nil {
			return nil, err
		}
	}
	resp, err := f.client.Do(req)
	if withURL, ok := errors.AsType[*url.Error](err); ok {
		err = withURL.Err
	}
	return resp, err
}
