package main

import (
	"context"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/cli/kafka"
	"github.com/gregor-broker/gregor/cli/short"
	"github.com/gregor-broker/gregor/config/image"
)

// Groups of commands in the help of gregor.
const (
	clientTools = "client"
	kafkaTools  = "kafka"
)

func newSession() *cli.Session {
	s := cli.Standard(image.LoadProperties)
	if path := image.LoginFile(os.Environ()); path != "" {
		s.Login = func(mechanism string) (string, error) { return image.ClientLogin(path, mechanism) }
	}
	return s
}

// addClients adds the commands for a running cluster: gregor's own, and Kafka's tools.
func addClients(root *cobra.Command) {
	root.AddGroup(
		&cobra.Group{ID: clientTools, Title: "Work with a running cluster:"},
		&cobra.Group{ID: kafkaTools, Title: "Kafka's tools, with Kafka's options:"},
	)
	for _, cmd := range short.Commands(newSession()) {
		cmd.GroupID = clientTools
		cmd.PersistentPreRun = func(cmd *cobra.Command, _ []string) {
			// Who stops reading the output is an error of writing, not a signal.
			signal.Ignore(syscall.SIGPIPE)
			ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGINT, syscall.SIGTERM)
			context.AfterFunc(ctx, stop) // a second signal ends the process
			cmd.SetContext(ctx)
			if slices.Contains([]string{"produce", "consume", "copy"}, cmd.Name()) {
				collectLessOften()
			}
		}
		root.AddCommand(cmd)
	}
	tools := []*cobra.Command{newServerStartCommand()}
	for _, name := range kafka.Names() {
		tools = append(tools, newKafkaCommand(name))
	}
	slices.SortFunc(tools, func(a, b *cobra.Command) int { return strings.Compare(a.Name(), b.Name()) })
	root.AddCommand(tools...)
}
