package telemetry

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"
	"golang.org/x/net/http/httpguts"

	"github.com/gregor-broker/gregor/internal/backoff"
)

const (
	// maxQueued bounds the pushes that wait for the collector, maxWaiting their bytes.
	maxQueued, maxWaiting = 1024, 16 << 20
	// batchBytes is what one request to the collector carries, unless a single push is larger.
	batchBytes = 1 << 20
	// requestTimeout is how long the collector may take for a request.
	requestTimeout = 10 * time.Second
	// retryTimeout is how long the same metrics are retried. After that, newer metrics are more useful.
	retryTimeout          = time.Minute
	firstPause, lastPause = time.Second, 15 * time.Second
)

// Forwarder sends what clients push to a collector, as OpenTelemetry's protocol has it
// over HTTP. What does not fit into its queue is dropped: no client waits for a collector.
type Forwarder struct {
	url    string
	header http.Header
	client http.Client
	log    zerolog.Logger

	queue   chan []byte
	waiting atomic.Int64 // bytes in queue
	// sent, dropped and rejected count pushes.
	sent, dropped, rejected atomic.Int64
	down                    bool // the last request failed; Run's own
}

// NewForwarder returns a Forwarder to a collector's address, to which /v1/metrics is added
// if it has no path. headers are those of each request, as "name=value,name=value" with the
// values escaped as in a URL, which is the form of OTEL_EXPORTER_OTLP_HEADERS.
func NewForwarder(endpoint, headers string, log zerolog.Logger) (*Forwarder, error) {
	u, err := url.Parse(strings.TrimSpace(endpoint))
	if err != nil {
		return nil, errors.Unwrap(err) // without the address, which may have a password
	}
	if u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return nil, errors.New("has to be like http://collector:4318")
	}
	if u.Path == "" || u.Path == "/" {
		u.Path = "/v1/metrics"
	}
	f := &Forwarder{url: u.String(), log: log, queue: make(chan []byte, maxQueued)}
	if f.header, err = readHeaders(headers); err != nil {
		return nil, err
	}
	f.header.Set("Content-Type", "application/x-protobuf")
	f.client = http.Client{
		Timeout: requestTimeout, Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, MaxIdleConns: 1, IdleConnTimeout: time.Minute},
		// The headers may be a secret, and are meant for this address.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return f, nil
}

func readHeaders(text string) (http.Header, error) {
	h := http.Header{}
	for pair := range strings.SplitSeq(text, ",") {
		if strings.TrimSpace(pair) == "" {
			continue
		}
		name, value, ok := strings.Cut(pair, "=")
		name = strings.TrimSpace(name)
		value, err := url.PathUnescape(strings.TrimSpace(value))
		if !ok || err != nil || !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
			return nil, errors.New("has to be like name=value,name=value, with values escaped as in a URL") // no word of the secret
		}
		h.Add(name, value)
	}
	return h, nil
}

// Push implements Consumer.
func (f *Forwarder) Push(p *Push) error {
	data, err := forCollector(p)
	if err != nil || len(data) == 0 {
		return err
	}
	if f.waiting.Add(int64(len(data))) <= maxWaiting {
		select {
		case f.queue <- data:
			return nil
		default:
		}
	}
	f.waiting.Add(-int64(len(data)))
	f.dropped.Add(1)
	return nil
}

// Run sends until ctx ends. It belongs on a goroutine of its own.
func (f *Forwarder) Run(ctx context.Context) {
	defer f.client.CloseIdleConnections()
	for {
		select {
		case <-ctx.Done():
			return
		case first := <-f.queue:
			f.deliver(ctx, f.gather(first))
		}
	}
}

// gather takes what else waits, as far as it fits into a request.
func (f *Forwarder) gather(first []byte) [][]byte {
	batch, size := [][]byte{first}, len(first)
	for size < batchBytes {
		select {
		case next := <-f.queue:
			batch, size = append(batch, next), size+len(next)
			continue
		default:
		}
		break
	}
	f.waiting.Add(-int64(size))
	return batch
}

// deliver sends a batch, and tries for a while if that may help. Of a batch that the
// collector refuses, each push is sent by itself: one client's cannot take others with it.
func (f *Forwarder) deliver(ctx context.Context, batch [][]byte) {
	began := time.Now()
	pause := backoff.Backoff{First: firstPause, Longest: lastPause}
	for {
		wait, err := f.post(ctx, bytes.Join(batch, nil))
		switch {
		case err == nil:
			f.sent.Add(int64(len(batch)))
			f.note(nil)
			return
		case ctx.Err() != nil:
			return
		case wait < 0 && len(batch) > 1:
			for _, one := range batch {
				f.deliver(ctx, [][]byte{one})
			}
			return
		case wait < 0 || time.Since(began) > retryTimeout:
			f.rejected.Add(int64(len(batch)))
			f.note(err)
			return
		}
		f.note(err)
		if backoff.Sleep(ctx, max(pause.Next(), min(wait, retryTimeout))) != nil {
			return
		}
	}
}

// note logs when the collector goes and when it is back.
func (f *Forwarder) note(err error) {
	switch {
	case err != nil && !f.down:
		f.log.Warn().Err(err).Msg("the collector of client.metrics.otlp.endpoint does not accept client metrics")
	case err == nil && f.down:
		f.log.Info().Msg("the collector of client.metrics.otlp.endpoint accepts client metrics again")
	}
	f.down = err != nil
}

// post sends one request. If it fails, wait is how long the collector wants to be left
// alone, or negative if there is no use in trying again.
func (f *Forwarder) post(ctx context.Context, body []byte) (wait time.Duration, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, f.url, bytes.NewReader(body))
	if err != nil {
		return -1, err
	}
	req.Header = f.header
	resp, err := f.client.Do(req)
	if err != nil {
		var u *url.Error
		if errors.As(err, &u) {
			err = u.Err // without the address
		}
		return 0, err
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, 64<<10)) // so that the connection can be used again
	switch resp.StatusCode {
	case http.StatusOK, http.StatusAccepted, http.StatusNoContent:
		return 0, nil
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		seconds, _ := strconv.Atoi(resp.Header.Get("Retry-After"))
		return time.Duration(max(seconds, 0)) * time.Second, fmt.Errorf("it answers %s", resp.Status)
	}
	return -1, fmt.Errorf("it answers %s", resp.Status)
}

func (f *Forwarder) collect(ch chan<- prometheus.Metric) {
	const help = "Pushes of clients for the collector of client.metrics.otlp.endpoint, by what became of them."
	send(ch, prometheus.CounterValue, "forwarded_total", help, float64(f.sent.Load()), "result", "sent")
	send(ch, prometheus.CounterValue, "forwarded_total", help, float64(f.dropped.Load()), "result", "dropped")
	send(ch, prometheus.CounterValue, "forwarded_total", help, float64(f.rejected.Load()), "result", "refused")
}
