package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/cli/markdown"
	"github.com/gregor-broker/gregor/internal/manual"
)

func newDocsCommand() *cobra.Command {
	return &cobra.Command{
		Use:        "docs [PAGE [SECTION]]",
		SuggestFor: []string{"man", "manual"},
		Short:      "Read the manual",
		Long:       "Prints a page of this version's manual, or one of its sections. Without arguments, it lists the pages.",
		Example:    "  gregor docs consumer-groups reset-offsets\n  gregor docs docs/emergencies/full-disk.md",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				_, err := fmt.Fprint(cmd.OutOrStdout(), markdown.Index())
				return err
			}
			page, section := manual.Split(args[0])
			if len(args) > 1 {
				section = strings.ToLower(strings.Join(args[1:], "-"))
			}
			width := 100
			if screen, ok := newSession().Out.(interface{ Width() int }); ok {
				width = min(width, screen.Width())
			}
			text, err := markdown.Text(page, section, width)
			if err == nil {
				_, err = fmt.Fprint(cmd.OutOrStdout(), text)
			}
			return err
		},
	}
}
