// Package commandtest runs gregor's short commands in the test's process, against the nodes of package clustertest, and so in
// simulated time.
package commandtest

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/cli/short"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// Run runs a command line such as "consume orders -n 2" on a node's machine, with that node as -b and with in as the standard input.
func Run(t testing.TB, n *clustertest.Node, in, line string) (out, errOut string, err error) {
	var o, e strings.Builder
	s := Session(n.Machine)
	s.In, s.Out, s.Err = strings.NewReader(in), &o, &e
	err = Execute(t.Context(), s, append(strings.Fields(line), "-b", n.Addr(""))...)
	return o.String(), e.String(), err
}

// Session returns a session on a machine, without input and output, in which every client file is empty.
func Session(m clustertest.Machine) *cli.Session {
	return &cli.Session{
		In: strings.NewReader(""), Out: io.Discard, Err: io.Discard, Dial: m.DialContext,
		Properties: func(string) (map[string]string, error) { return map[string]string{}, nil },
	}
}

// Execute runs a command in a session of the test's own, as for a slow output or an interrupt.
func Execute(ctx context.Context, s *cli.Session, args ...string) error {
	root := &cobra.Command{Use: "gregor", SilenceUsage: true, SilenceErrors: true}
	root.AddCommand(short.Commands(s)...)
	root.SetArgs(args)
	defer takeApart(root)
	return root.ExecuteContext(ctx)
}

// takeApart frees most of a tree of commands. Cobra keeps the completion functions of flags in a global map, and through them
// half a megabyte for each run.
func takeApart(cmd *cobra.Command) {
	for _, sub := range cmd.Commands() {
		takeApart(sub)
	}
	cmd.ResetCommands()
	cmd.ResetFlags()
}
