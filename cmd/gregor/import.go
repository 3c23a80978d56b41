package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/config/image"
	"github.com/gregor-broker/gregor/internal/filemode"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/internal/textfile"
	"github.com/gregor-broker/gregor/migrate"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage/vfs"
)

func newImportCommand() *cobra.Command {
	var flags configFlags
	var to []string
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "import server.properties [--to DIR] [--dry-run]",
		Short: "Import the data and metadata of a stopped Apache Kafka node",
		Long: `Builds the directories of gregor beside those of an Apache Kafka (3.3 to 4.4,
KRaft) that is stopped: topics, records, offsets of groups, transactions, users,
ACLs, quotas and configurations. Kafka's directories stay as they are, so that
it can be started again. Run it on every node of a cluster, before gregor is
started on any. docs/migration.md has the steps.`,
		Example: "  gregor import /etc/kafka/server.properties --dry-run",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGTERM, syscall.SIGINT)
			defer stop()
			return runImport(ctx, cmd.OutOrStdout(), importArgs{file: file(args), overrides: flags.overrides, to: to, dryRun: dryRun})
		},
	}
	flags.register(cmd)
	cmd.Flags().StringArrayVar(&to, "to", nil, "the directory for gregor; may be repeated, once for each that Kafka has (default: beside Kafka's, with the suffix -gregor)")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show what would be imported")
	return cmd
}

type importArgs struct {
	file          string
	overrides, to []string
	dryRun        bool
}

func runImport(ctx context.Context, out io.Writer, a importArgs) (err error) {
	began := time.Now()
	values, warnings, err := image.ReadConfig(a.file, a.overrides, os.Environ())
	if err != nil {
		return err
	}
	plan, err := migrate.Look(migrate.Options{Config: values, To: a.to, DryRun: a.dryRun})
	if err != nil {
		return fmt.Errorf("nothing was written: %w", err)
	}
	defer func() { err = errors.Join(err, plan.Close()) }()
	target, err := newTarget(&a, values, plan)
	if err != nil {
		return err
	}
	plan.Report(out)
	reportKeys(out, warnings)
	// The new directories are not there yet, so an empty file system stands in for them.
	if err := node.Check(ctx, node.Options{Config: target.Config, FS: vfs.NewMem(), Log: warningsTo(out)}); err != nil {
		return fmt.Errorf("nothing was written: gregor would not start with this configuration: %w", err)
	}
	if plan.State != nil && len(plan.State.ACLs) > 0 && !target.Config.IsSet("authorizer.class.name") {
		return errors.New("nothing was written: the cluster has ACLs, so gregor would not start without an authorizer: add --override " +
			"authorizer.class.name=" + access.StandardAuthorizer + ", or --override authorizer.class.name= without a value to allow all requests")
	}
	if a.dryRun {
		fmt.Fprintln(out, "nothing was written")
		return nil
	}
	if err := plan.Carry(ctx, target, progress(out, plan)); err != nil {
		return fmt.Errorf("the import did not come to its end, run it again: %w", err)
	}
	fmt.Fprintf(out, "done in %s. When all nodes are imported, start this one with\n  %s\n", time.Since(began).Round(time.Millisecond), startLine(&target))
	return nil
}

// reportKeys lists what stands in the file and does nothing here.
func reportKeys(out io.Writer, warnings []config.Warning) {
	var unused []string
	for _, w := range warnings {
		if w.Unused {
			unused = append(unused, w.Key)
		} else {
			fmt.Fprintf(out, "%s: %s: %s\n", w.Origin, w.Key, w.Text)
		}
	}
	if len(unused) > 0 {
		slices.Sort(unused)
		fmt.Fprintf(out, "keys and plug-ins without effect here: %s\n", strings.Join(unused, ", "))
	}
}

// newTarget is the configuration of Kafka with the new directories behind it: of two lines for a key the later one counts.
func newTarget(a *importArgs, kafka *config.Values, plan *migrate.Plan) (migrate.Target, error) {
	t := migrate.Target{Mode: filemode.PrivateFile}
	var original string
	if a.file != "" {
		info, err := os.Stat(a.file)
		if err != nil {
			return t, err
		}
		t.Mode = filemode.OfCopy(info.Mode())
		if original, err = textfile.Read(a.file); err != nil {
			return t, err
		}
	}
	var b bytes.Buffer
	b.WriteString(original)
	b.WriteString("\n\n# Written by gregor import. These take the place of what is above.\n")
	var overrides []string
	line := func(key, value string) {
		fmt.Fprintf(&b, "%s=%s\n", key, text.EscapeValue(value))
		overrides = append(overrides, key+"="+value)
	}
	for _, o := range a.overrides {
		key, value, _ := strings.Cut(o, "=")
		line(strings.TrimSpace(key), value)
	}
	if !kafka.HasRole("controller") && !kafka.IsSet("listeners") {
		line("listeners", "PLAINTEXT://:9092") // Kafka's default, at which the clients expect this broker
	}
	var logs []string
	for _, m := range plan.Moves {
		if m.Logs != nil {
			logs = append(logs, m.To)
		}
	}
	line("log.dirs", strings.Join(logs, ","))
	if dir := plan.MetadataDir(); dir != "" {
		line("metadata.log.dir", dir)
	}
	t.File, t.Text = filepath.Join(logs[0], "server.properties"), b.Bytes()
	src, err := image.ParseSource(cmp.Or(a.file, t.File), t.Text) // the user's lines come first, and keep their numbers
	if err != nil {
		return t, err
	}
	src.Name = t.File
	// The environment counts as it will at the start, but not what it says of the directories.
	t.Config, _, err = image.BuildConfig([]config.Source{src}, overrides, os.Environ())
	return t, err
}

// startLine is the command that starts gregor. The environment is stronger than the file: what it says has to be said otherwise.
func startLine(t *migrate.Target) string {
	line := "gregor start " + t.File
	values, _, err := image.ReadConfig(t.File, nil, os.Environ())
	if err == nil && !slices.Equal(values.LogDirs(), t.Config.LogDirs()) {
		line += " --override log.dirs=" + strings.Join(t.Config.LogDirs(), ",")
	}
	if dir := t.Config.String("metadata.log.dir"); err == nil && dir != values.String("metadata.log.dir") {
		line += " --override metadata.log.dir=" + dir
	}
	return line
}

// progress tells now and then how far the copies are.
func progress(out io.Writer, plan *migrate.Plan) func(int64) {
	total := int64(0)
	for _, m := range plan.Moves {
		total += m.Copied
	}
	last := time.Now()
	return func(copied int64) {
		if now := time.Now(); now.Sub(last) >= time.Second {
			last = now
			fmt.Fprintf(out, "copied %d of %d MB\n", copied>>20, total>>20)
		}
	}
}
