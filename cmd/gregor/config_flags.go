package main

import (
	"cmp"
	"os"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/config/image"
)

// configFlags are the arguments that every command with a configuration takes.
type configFlags struct {
	overrides []string
}

func (f *configFlags) register(cmd *cobra.Command) {
	// StringArray, not StringSlice: values contain commas.
	cmd.Flags().StringArrayVar(&f.overrides, "override", nil, "a key=value that overrides the file and the environment; may be repeated")
}

// file is the positional argument, or else the file that is mounted into a container, or none.
func file(args []string) string {
	if len(args) == 0 {
		return cmp.Or(image.MountedConfigs(os.Environ())...)
	}
	return args[0]
}
