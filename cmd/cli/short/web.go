package short

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/gregor-broker/gregor/cmd/cli"
)

// webClient is the part of a command that talks to a broker's http.address.
type webClient struct {
	session *cli.Session
	address string
	config  string
	timeout time.Duration
	// root is put before each path. afterSilence says how to find out whether a change without a response was made.
	root, afterSilence string
	web                *cli.Web
}

// explained is an error with a text for people.
type explained struct {
	text  string
	cause error
}

func (e *explained) Error() string { return e.text }
func (e *explained) Unwrap() error { return e.cause }

func (f *webClient) open() error {
	props, err := f.session.LoadWithLogin(f.config)
	if err != nil {
		return fmt.Errorf("--config: %w", err)
	}
	if f.web, err = cli.NewWeb(f.address, props); err != nil {
		return fmt.Errorf("--http or --config: %w", err)
	}
	if f.web.LogsIn() {
		f.warnOfExposure("your password goes")
	}
	return nil
}

func (f *webClient) warnOfExposure(what string) {
	if f.web.Exposed() {
		fmt.Fprintf(f.session.Err, "warning: %s to %s without TLS; run this on the broker's machine, or through a tunnel or a proxy with https\n", what, f.web.Host())
	}
}

// ask waits for an answer no longer than --timeout.
func (f *webClient) ask(ctx context.Context, method, path string, body, answer any) error {
	return f.askWithin(ctx, f.timeout, method, path, body, answer)
}

// errUnanswered says that the broker may or may not have done what was asked.
var errUnanswered = errors.New("no response")

// askWithin's errors say what to do next.
func (f *webClient) askWithin(ctx context.Context, limit time.Duration, method, path string, body, answer any) error {
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	err := f.web.Do(limited, method, f.root+path, body, answer)
	refusal, refused := errors.AsType[*cli.WebError](err)
	host := f.web.Host()
	switch {
	case err == nil:
		return nil
	case errors.Is(err, cli.ErrNotSent):
		return &explained{fmt.Sprintf("no broker responds at %s (--http says where a broker's http.address is): %s", host, plain(err.Error())), err}
	case refused:
		return &explained{f.explain(refusal), err}
	case ctx.Err() != nil:
		err = fmt.Errorf("%w: interrupted", errUnanswered)
	case limited.Err() != nil:
		err = fmt.Errorf("%w from %s within %v (--timeout)", errUnanswered, host, limit)
	default:
		err = fmt.Errorf("%w from %s; is that a broker's http.address, and not its port for Kafka's clients? (%s)", errUnanswered, host, plain(err.Error()))
	}
	if method == http.MethodGet {
		return err
	}
	return fmt.Errorf("%w\n%s", err, f.afterSilence)
}

func (f *webClient) explain(refusal *cli.WebError) string {
	text, host := plain(refusal.Error()), f.web.Host()
	switch {
	case refusal.Status == http.StatusUnauthorized && f.web.LogsIn():
		return host + " does not take the user name and password of --config"
	case refusal.Status == http.StatusUnauthorized:
		return host + " requires authentication: --config names a file whose sasl.jaas.config has a user of the broker. Where the broker has no users, run this on its machine"
	case refusal.Text == "" && refusal.Status == http.StatusServiceUnavailable:
		return host + " is not ready, and may be starting; try again in a moment"
	case refusal.Text == "":
		return fmt.Sprintf("%s responds with %s; --http must be the http.address of a gregor that is a broker, in a release that has this command", host, text)
	}
	return text
}
