package short

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/internal/timeleft"
	"github.com/gregor-broker/gregor/internal/tokensource"
)

// webClient is the part of a command that uses a broker's administrative routes.
type webClient struct {
	*flags
	// root is put before each path. afterSilence says how to find out whether a change without a response was made.
	root, afterSilence string
	web                *cli.Web
	// usesServers says that the command also sends Kafka requests to the bootstrap servers.
	usesServers bool
}

// explained is an error with a text for people.
type explained struct {
	text  string
	cause error
}

func (e *explained) Error() string { return e.text }
func (e *explained) Unwrap() error { return e.cause }

// Poster adds the options that name a cluster to a command, and returns a function that posts to one of that cluster's
// administrative routes. The function decodes the response, unless result is nil.
func Poster(s *cli.Session, cmd *cobra.Command, timeout time.Duration) func(path string, result any) error {
	f := &webClient{flags: &flags{session: s, output: "table"}, afterSilence: "The cluster may have carried the command out"}
	f.addConnectionFlags(cmd)
	f.addHTTPFlag(cmd)
	cmd.Flags().Var(cli.DurationFlag(&f.timeout, timeout), "timeout", "how long to wait for the response")
	return func(path string, result any) error {
		if err := f.open(cmd.Context()); err != nil {
			return err
		}
		if cmd.Annotations[AwaitsBackup] != "" {
			defer f.showOperation(cmd.Context(), timeleft.Name{Kind: timeleft.Backup}, "Uploading")()
		}
		return f.ask(cmd.Context(), http.MethodPost, path, nil, result)
	}
}

const whereBrokersAre = "-b says where gregor is, and --config whether it needs TLS or SASL"

// useLocalHTTP is the advice for a command that the Kafka listeners do not serve.
const useLocalHTTP = "To use the HTTP port of a broker on this machine instead, add --http localhost:9644"

// serversRole says what the bootstrap servers mean beside --http.
func (f *webClient) serversRole() cli.ServersRole {
	switch {
	case f.usesServers:
		return cli.ServersInUse
	case f.serversSource == serversTyped:
		return cli.ServersTyped
	case f.serversSource == serversFromFile:
		return cli.ServersOfFile
	}
	return cli.ServersUnnamed
}

// open chooses the address in --http if there is one, and otherwise the Kafka connection.
func (f *webClient) open(ctx context.Context) error {
	if f.httpAddress == "" && f.httpGiven() {
		return errors.New("--http is empty; name an address, or leave the option out")
	}
	props, err := f.properties()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	if f.httpAddress != "" {
		f.web, err = f.session.OpenWebAt(ctx, f.httpAddress, props, f.serversRole())
	} else {
		f.web, err = f.session.OpenWeb(ctx, props)
	}
	switch {
	case errors.Is(err, tokensource.ErrNoToken):
		return errors.New(text.OneLine(err.Error()))
	case errors.Is(err, cli.ErrNotSent) && f.usesServers:
		return fmt.Errorf("%s (%s)", text.OneLine(err.Error()), whereBrokersAre)
	case errors.Is(err, cli.ErrNotSent):
		return fmt.Errorf("%s (%s). %s", text.OneLine(err.Error()), whereBrokersAre, useLocalHTTP)
	case err != nil:
		return errors.New(text.OneLine(err.Error()))
	}
	if f.web.SendsToken() && f.web.Exposed() {
		return fmt.Errorf("your token would go to %s without TLS: use https, or -b instead of --http", f.web.Host())
	}
	if f.web.LogsIn() {
		f.warnOfExposure("your password goes")
	}
	return nil
}

func (f *webClient) warnOfExposure(what string) {
	if f.web.Exposed() {
		fmt.Fprintf(f.session.Err, "warning: %s to %s without TLS; run this on the broker's machine with a loopback address, or use a listener with TLS\n", what, f.web.Host())
	}
}

// ask waits for a response no longer than --timeout.
func (f *webClient) ask(ctx context.Context, method, path string, body, response any) error {
	return f.askWithin(ctx, f.timeout, method, path, body, response)
}

// errNoResponse says that the broker may or may not have carried out the request.
var errNoResponse = errors.New("no response")

// askWithin's errors say what to do next.
func (f *webClient) askWithin(ctx context.Context, limit time.Duration, method, path string, body, response any) error {
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	err := f.web.Do(limited, method, f.root+path, body, response)
	rejection, rejected := errors.AsType[*cli.WebError](err)
	host := f.web.Host()
	switch {
	case err == nil:
		return nil
	case errors.Is(err, cli.ErrNotSent) && f.web.OverKafka(), errors.Is(err, tokensource.ErrNoToken):
		return &explained{text.OneLine(err.Error()), err}
	case errors.Is(err, cli.ErrNotSent):
		return &explained{fmt.Sprintf("no broker responds at %s (--http says where a broker's http.address is): %s", host, text.OneLine(err.Error())), err}
	case rejected:
		return &explained{f.explain(rejection), err}
	case ctx.Err() != nil:
		err = fmt.Errorf("%w: interrupted", errNoResponse)
	case limited.Err() != nil:
		err = fmt.Errorf("%w from %s within %v (--timeout)", errNoResponse, host, limit)
	case f.web.OverKafka():
		err = fmt.Errorf("%w from %s: %s", errNoResponse, host, text.OneLine(err.Error()))
	default:
		err = fmt.Errorf("%w from %s; is that a broker's http.address, and not its port for Kafka's clients? (%s)", errNoResponse, host, text.OneLine(err.Error()))
	}
	if method == http.MethodGet {
		return err
	}
	return fmt.Errorf("%w\n%s", err, f.afterSilence)
}

func (f *webClient) explain(rejection *cli.WebError) string {
	text, host := text.OneLine(rejection.Error()), f.web.Host()
	switch {
	case rejection.Status == http.StatusUnauthorized && f.web.OverKafka():
		return host + " does not allow this to an anonymous client: name a listener that authenticates with -b, and your credentials with --config. " +
			"If no listener authenticates, run this on the broker's machine with -b localhost:PORT or with --http localhost:9644"
	case rejection.Status == http.StatusUnauthorized && f.web.SendsToken():
		return host + " rejects the token of --config; the broker's log has the reason"
	case rejection.Status == http.StatusUnauthorized && f.web.LogsIn():
		return host + " does not take the user name and password of --config"
	case rejection.Status == http.StatusUnauthorized:
		return host + " requires authentication: --config names a file whose sasl.jaas.config has a user of the broker. " +
			"A client certificate needs -b instead of --http, or HTTPS (http.tls.required). If no listener authenticates, run this on the broker's machine"
	case rejection.Text == "" && rejection.Status == http.StatusServiceUnavailable:
		return host + " is not ready, and may be starting; try again in a moment"
	case rejection.Text == "" && f.web.OverKafka():
		return fmt.Sprintf("%s responds with %s", host, text)
	case rejection.Text == "":
		return fmt.Sprintf("%s responds with %s; --http must be the http.address of a gregor that is a broker", host, text)
	}
	return text
}
