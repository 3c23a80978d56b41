package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/config/image"
)

func newHealthCommand() *cobra.Command {
	var flags configFlags
	var timeout time.Duration
	var live bool
	cmd := &cobra.Command{
		Use:   "health [server.properties]",
		Short: "Check whether the broker is ready",
		Long:  "Asks /readyz at http.address and fails unless the broker is ready: a health check for containers.",
		Args:  cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			values, _, err := image.ReadConfig(file(args), flags.overrides, os.Environ())
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
			defer cancel()
			state := stateReady
			if live {
				state = stateLive
			}
			report, err := askHealth(ctx, values.String("http.address"), state)
			fmt.Fprint(cmd.OutOrStdout(), report)
			return err
		},
	}
	flags.register(cmd)
	cmd.Flags().Var(cli.DurationFlag(&timeout, 2*time.Second), "timeout", "how long to wait for a response")
	cmd.Flags().BoolVar(&live, "live", false, "ask /livez, which also passes while the node waits for a quorum; for Docker Swarm")
	return cmd
}

// healthState is what a health check asks about.
type healthState struct{ name, route string }

var (
	stateReady = healthState{"ready", "/readyz"}
	stateLive  = healthState{"live", "/livez"}
)

func askHealth(ctx context.Context, address string, state healthState) (string, error) {
	if address == "" {
		return "", errors.New("http.address is empty: the broker serves no health checks")
	}
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return "", fmt.Errorf("http.address: %w", err)
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		host = "127.0.0.1"
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+net.JoinHostPort(host, port)+state.route+"?verbose", nil)
	if err != nil {
		return "", err
	}
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Do(req)
	if err != nil {
		return "", fmt.Errorf("not reachable: %w", err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, 64<<10))
	if err != nil {
		return "", err
	}
	if resp.StatusCode != http.StatusOK {
		return string(body), fmt.Errorf("not %s: %s", state.name, strings.TrimSpace(resp.Status))
	}
	return string(body), nil
}
