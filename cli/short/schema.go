package short

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregor-broker/gregor/cli/internal/schemas"
)

func newSchema(f *flags) *cobra.Command {
	cmd := &cobra.Command{Use: "schema", Short: "List, print, check, register and delete schemas, and set their compatibility", SuggestFor: []string{"registry", "subject"}, Args: oneOf, RunE: help}
	f.needsOnlyRegistry = true
	r := addRegistryFlag(f, cmd)
	cmd.AddCommand(newSchemaList(r), newSchemaGet(r), newSchemaCheck(r), newSchemaRegister(r), newSchemaCompatibility(r), newSchemaDelete(r))
	for _, sub := range cmd.Commands() {
		sub.ValidArgsFunction = r.completeSubject
	}
	return cmd
}

// completeSubject offers subjects for the first argument, and leaves the file after it to the shell.
func (r *registryFlag) completeSubject(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveDefault
	}
	return nameSource(func(cmd *cobra.Command) (names []string) {
		quiet := r.forCompletion()
		ctx, cancel := context.WithTimeout(cmd.Context(), quiet.timeout)
		defer cancel()
		if registry, err := (&registryFlag{quiet, r.address}).open(ctx); err == nil {
			names, _ = registry.SubjectNames(ctx) // the user is still typing
		}
		return names
	}).complete(cmd, args, prefix)
}

// run makes the RunE of a command that works with the registry.
func (r *registryFlag) run(do func(ctx context.Context, registry *schemas.Registry, out io.Writer, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		registry, err := r.open(cmd.Context())
		if err != nil {
			return err
		}
		return do(cmd.Context(), registry, cmd.OutOrStdout(), args)
	}
}

// schemaRow is a schema as -o json prints it. Only schema get adds the text and the references.
type schemaRow struct {
	Subject    string               `json:"subject,omitempty"`
	Version    int                  `json:"version,omitempty"`
	ID         int                  `json:"id"`
	Type       string               `json:"type"`
	Schema     string               `json:"schema,omitempty"`
	References []sr.SchemaReference `json:"references,omitempty"`
}

func schemaRows(all ...sr.SubjectSchema) ([]schemaRow, *table) {
	rows, lines := []schemaRow{}, &table{head: []string{"SUBJECT", "VERSION", "ID", "TYPE"}, empty: "no schemas"}
	for _, s := range all {
		rows = append(rows, schemaRow{Subject: s.Subject, Version: s.Version, ID: s.ID, Type: s.Type.String()})
		lines.add(s.Subject, int64(s.Version), int64(s.ID), s.Type.String())
	}
	return rows, lines
}

func newSchemaList(r *registryFlag) *cobra.Command {
	return &cobra.Command{
		Use: "list [SUBJECT]", SuggestFor: []string{"ls", "versions"}, Args: cobra.MaximumNArgs(1),
		Short: "List the latest version of each subject, or all versions of one subject",
		RunE: r.run(func(ctx context.Context, registry *schemas.Registry, out io.Writer, args []string) (err error) {
			var all []sr.SubjectSchema
			if len(args) == 0 {
				all, err = registry.Subjects(ctx)
			} else {
				all, err = registry.Versions(ctx, args[0])
			}
			if err != nil {
				return err
			}
			rows, lines := schemaRows(all...)
			return r.print(out, rows, lines)
		}),
	}
}

func newSchemaGet(r *registryFlag) *cobra.Command {
	var versionText string
	var version, id int
	cmd := &cobra.Command{
		Use: "get SUBJECT|--id ID", SuggestFor: []string{"describe", "print", "show"}, Short: "Print a schema", Args: cobra.MaximumNArgs(1),
		Example: "  gregor schema get orders-value --version 1 > order.avsc",
		PreRunE: func(cmd *cobra.Command, args []string) (err error) {
			if cmd.Flags().Changed("id") == (len(args) == 1) {
				return fmt.Errorf("usage: %s", cmd.UseLine())
			}
			version, err = parseVersion(versionText)
			return err
		},
		RunE: r.run(func(ctx context.Context, registry *schemas.Registry, out io.Writer, args []string) (err error) {
			var s sr.SubjectSchema
			if len(args) == 0 {
				s, err = registry.ByID(ctx, id)
			} else {
				s, err = registry.Version(ctx, args[0], version)
			}
			if err != nil {
				return err
			}
			text := s.Schema.Schema
			if r.output == "json" {
				return r.print(out, schemaRow{s.Subject, s.Version, s.ID, s.Type.String(), text, s.References}, nil)
			}
			if indented := new(bytes.Buffer); json.Indent(indented, []byte(text), "", "  ") == nil {
				text = indented.String()
			}
			_, err = fmt.Fprintln(out, strings.TrimSpace(text))
			return err
		}),
	}
	cmd.Flags().StringVar(&versionText, "version", "latest", "the version of the subject")
	cmd.Flags().IntVar(&id, "id", 0, "the id of the schema, in place of a subject")
	cmd.MarkFlagsMutuallyExclusive("version", "id")
	return cmd
}

// ErrNotChecked says that schema check has got no verdict from the registry. Its exit code differs from that of a bad schema.
var ErrNotChecked = errors.New("the schema was not checked")

func newSchemaCheck(r *registryFlag) *cobra.Command {
	var file schemaFile
	return file.addFlags(&cobra.Command{
		Use: "check SUBJECT FILE", SuggestFor: []string{"test", "validate"}, Args: cobra.ExactArgs(2),
		Short:   "Check that a schema is valid and compatible with a subject; exit with 1 if it is not, and with 2 if the registry gives no verdict",
		Example: "  gregor schema check orders-value order.avsc\n  gregor schema check payments-value payment.proto -I protos",
		RunE: func(cmd *cobra.Command, args []string) error {
			registry, err := r.open(cmd.Context())
			if err == nil {
				err = r.check(cmd.Context(), registry, cmd.OutOrStdout(), &file, args[0], args[1])
				if !schemas.IsFailure(err) && !errors.Is(err, schemas.ErrUnregisteredImport) {
					return err
				}
			}
			return fmt.Errorf("%w: %w", ErrNotChecked, err)
		},
	})
}

func (r *registryFlag) check(ctx context.Context, registry *schemas.Registry, out io.Writer, file *schemaFile, subject, path string) error {
	if file.importPaths != nil {
		v, err := registry.CheckWithImports(ctx, subject, path, file.importPaths)
		if err != nil {
			return err
		}
		return r.printVerdict(out, v)
	}
	s, err := file.read(ctx, registry, subject, path)
	if err != nil {
		return err
	}
	v := schemas.Verdict{File: path, Subject: subject}
	if v.CheckCompatibilityResult, v.IsNew, err = registry.Check(ctx, subject, s); err != nil {
		return registry.WithReferenceHint(ctx, subject, s, fmt.Errorf("%s: %w", path, err))
	}
	if err = r.printVerdict(out, v); !v.Is {
		return registry.WithReferenceHint(ctx, subject, s, err)
	}
	return err
}

// printVerdict returns an incompatibility as an error.
func (r *registryFlag) printVerdict(out io.Writer, v schemas.Verdict) (err error) {
	switch {
	case r.output == "json":
		err = r.print(out, map[string]any{"compatible": v.Is, "newSubject": v.IsNew, "reasons": append([]string{}, v.Messages...)}, nil)
	case v.IsNew:
		_, err = fmt.Fprintf(out, "%s is valid, and %s has no versions yet\n", v.File, v.Subject)
	case v.Is:
		_, err = fmt.Fprintf(out, "%s is compatible with %s\n", v.File, v.Subject)
	}
	if !v.Is {
		return errors.New(strings.Join(append([]string{v.File + " is not compatible with " + v.Subject}, v.Messages...), "\n  "))
	}
	return err
}

func newSchemaRegister(r *registryFlag) *cobra.Command {
	var file schemaFile
	return file.addFlags(&cobra.Command{
		Use: "register SUBJECT FILE", SuggestFor: []string{"add", "create"}, Args: cobra.ExactArgs(2),
		Short: "Register a schema as the next version of a subject, unless the subject has it already",
		Example: `  gregor schema register orders-value order.avsc
  gregor schema register payments-value payment.proto -I protos
  gregor schema register payments-value payment.proto --reference shop/money.proto=money`,
		RunE: r.run(func(ctx context.Context, registry *schemas.Registry, out io.Writer, args []string) error {
			if file.importPaths != nil {
				return r.registerWithImports(ctx, registry, out, args[0], args[1], file.importPaths)
			}
			s, err := file.read(ctx, registry, args[0], args[1])
			if err != nil {
				return err
			}
			registered, err := registry.Register(ctx, args[0], s)
			if err != nil {
				return registry.WithReferenceHint(ctx, args[0], s, fmt.Errorf("%s: %w", args[1], err))
			}
			rows, lines := schemaRows(registered)
			return r.print(out, rows[0], lines)
		}),
	})
}

// registerWithImports also prints the imports that were registered before an error.
func (r *registryFlag) registerWithImports(ctx context.Context, registry *schemas.Registry, out io.Writer, subject, path string, importPaths []string) error {
	registered, err := registry.RegisterWithImports(ctx, subject, path, importPaths)
	if len(registered) == 0 {
		return err
	}
	rows, lines := schemaRows(registered...)
	return errors.Join(err, r.print(out, rows, lines))
}

// schemaFile has the flags that go with the file of a schema.
type schemaFile struct {
	typeName                string
	references, importPaths []string
}

func (f *schemaFile) addFlags(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().StringVar(&f.typeName, "type", "", "avro, protobuf or json; by default the file's extension or content decides")
	cmd.Flags().StringArrayVar(&f.references, "reference", nil, "a schema that the file refers to, as NAME=SUBJECT or NAME=SUBJECT@VERSION; may be repeated")
	cmd.Flags().StringArrayVarP(&f.importPaths, "proto-path", "I", nil, "a directory with the imports of a .proto file, which the command then includes; may be repeated")
	cmd.MarkFlagsMutuallyExclusive("proto-path", "reference")
	cmd.PreRunE = func(_ *cobra.Command, args []string) error {
		if f.importPaths != nil && filepath.Ext(args[1]) != ".proto" {
			return errors.New("-I is for a .proto file; for Avro and JSON Schema, register the other schemas first, and add --reference NAME=SUBJECT")
		}
		return nil
	}
	return cmd
}

func (f *schemaFile) read(ctx context.Context, registry *schemas.Registry, parent, path string) (sr.Schema, error) {
	s, err := schemas.ReadFile(path, f.typeName)
	if err != nil {
		return s, err
	}
	for _, text := range f.references {
		name, target, ok := strings.Cut(text, "=")
		subject, versionText, _ := strings.Cut(target, "@")
		version, err := parseVersion(versionText)
		if !ok || err != nil {
			return s, fmt.Errorf("--reference %s is not of the form NAME=SUBJECT or NAME=SUBJECT@VERSION", text)
		}
		referred, err := registry.Version(ctx, schemas.InContextOf(parent, subject), version)
		if err != nil {
			return s, fmt.Errorf("--reference %s: %w", text, err)
		}
		s.References = append(s.References, sr.SchemaReference{Name: name, Subject: subject, Version: referred.Version})
	}
	return s, nil
}
