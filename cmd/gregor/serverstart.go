package main

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/internal/filemode"
)

const serverStart = "kafka-server-start"

// newServerStartCommand is `gregor start` under the name that scripts and test libraries call.
func newServerStartCommand() *cobra.Command {
	return &cobra.Command{
		Use:                serverStart + " [-daemon] server.properties [--override key=value]...",
		Short:              "Start the broker, as gregor start does",
		GroupID:            kafkaTools,
		DisableFlagParsing: true, // -daemon has one dash
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return fmt.Errorf("usage: %s", cmd.Use)
			}
			if args[0] == "-daemon" {
				return startDaemon(cmd.OutOrStdout(), args[1:])
			}
			root := newRootCommand()
			root.SetArgs(append([]string{"start"}, args...))
			return root.ExecuteContext(cmd.Context())
		},
	}
}

// startDaemon starts a broker that outlives this process and its terminal. The log goes where Kafka's script sends it.
func startDaemon(out io.Writer, args []string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	dir := cmp.Or(os.Getenv("LOG_DIR"), "logs")
	if err := os.MkdirAll(dir, filemode.Dir); err != nil {
		return err
	}
	log, err := os.OpenFile(filepath.Join(dir, "kafkaServer.out"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, filemode.File)
	if err != nil {
		return err
	}
	defer log.Close()
	signal.Ignore(syscall.SIGHUP) // the broker inherits this, as from nohup
	broker := &exec.Cmd{Path: self, Args: append([]string{"gregor", "start"}, args...), Stdout: log, Stderr: log}
	if err := broker.Start(); err != nil {
		return err
	}
	fmt.Fprintf(out, "process %d is starting; its log is %s\n", broker.Process.Pid, log.Name())
	return broker.Process.Release()
}
