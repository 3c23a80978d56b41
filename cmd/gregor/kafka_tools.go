package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/cli/kafka"
	"github.com/gregor-broker/gregor/cli/short"
	"github.com/gregor-broker/gregor/config/image"
	"github.com/gregor-broker/gregor/node"
)

// exitCode ends the process with a code; what there is to say has been said.
type exitCode int

func (exitCode) Error() string { return "failed" }

// newKafkaCommand is one of Kafka's command line tools, which reads its own options.
func newKafkaCommand(name string) *cobra.Command {
	return &cobra.Command{
		Use:                name,
		Short:              kafka.About(name),
		GroupID:            kafkaTools,
		DisableFlagParsing: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			s := newSession()
			s.Storage = directories{warnings: s.Err}
			return interruptible(func(ctx context.Context) int { return kafka.Run(ctx, s, name, args) })
		},
	}
}

// calledAs makes a link to this program that has the name of one of Kafka's tools that
// tool.
func calledAs(args []string) []string {
	if name := kafka.Called(args[0]); name != "" {
		return append([]string{name}, args[1:]...)
	}
	if strings.TrimSuffix(filepath.Base(args[0]), ".sh") == serverStart {
		return append([]string{serverStart}, args[1:]...)
	}
	return args[1:]
}

// interruptible runs a command that ends in order when it is told to: a consumer commits
// what it has printed. Who stops reading its output is an error of writing, not a signal.
func interruptible(run func(context.Context) int) error {
	signal.Ignore(syscall.SIGPIPE)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	var caught atomic.Int32
	go func() {
		got := <-signals
		if number, ok := got.(syscall.Signal); ok {
			caught.Store(int32(number))
		}
		cancel()
		// The next one ends the process at once.
		signal.Stop(signals)
	}()
	code := run(ctx)
	if number := caught.Load(); number != 0 {
		code = 128 + int(number)
	}
	if code != 0 {
		return exitCode(code)
	}
	return nil
}

// directories are those of a broker on this machine, for kafka-storage.
type directories struct{ warnings io.Writer }

func (directories) NewClusterID() string { return node.NewClusterID() }

func (directories) Directories(file string) ([]string, error) {
	values, _, err := image.ReadConfig(file, nil, os.Environ())
	if err != nil {
		return nil, err
	}
	return values.LogDirs(), nil
}

func (d directories) Format(file, clusterID string, ignoreFormatted bool, scram []string) ([]string, error) {
	values, _, err := image.ReadConfig(file, nil, os.Environ())
	if err != nil {
		return nil, err
	}
	dirs, err := formatDirectories(d.warnings, values, clusterID, ignoreFormatted, scram)
	var formatted []string
	for _, dir := range dirs {
		if !dir.Already {
			formatted = append(formatted, dir.Dir)
		}
	}
	return formatted, err
}

// fail prints what went wrong and ends the process.
func fail(err error) {
	var code exitCode
	if errors.As(err, &code) {
		os.Exit(int(code))
	}
	if cli.OutputClosed(err) {
		// Whoever read the output has enough.
		os.Exit(0)
	}
	fmt.Fprintf(cli.Standard(nil).Err, "gregor: %v%s\n", err, permissionHint(err)) // an error may quote records or a server
	if errors.Is(err, short.ErrNotChecked) {
		os.Exit(2)
	}
	os.Exit(1)
}
