package short

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/admin/recordjson"
	"github.com/gregor-broker/gregor/cli/internal/schemas"
)

// copiedSchemas gives the records of a copy the ids of the target's registry. It asks no registry until data begins like an id.
type copiedSchemas struct {
	parts       string
	ignoreRules bool

	declared schemas.Declared
	// hasPlainValues says that a value did not begin like a schema id.
	hasPlainValues bool
	source         func() (*schemas.Registry, error)
	// copier returns nil if the ids are right as they are.
	copier func() (*schemas.Copier, error)
}

func (s *copiedSchemas) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&s.parts, "schemas", "", declaredHelp)
	cmd.Flags().BoolVar(&s.ignoreRules, "ignore-rules", false, "copy although a schema has rules, such as encryption, which this command does not run")
}

func (s *copiedSchemas) prepare(ctx context.Context, source, target *copyEnd) (err error) {
	s.source = sync.OnceValues(func() (*schemas.Registry, error) { return source.registry.open(ctx) })
	s.copier = sync.OnceValues(func() (*schemas.Copier, error) { return s.openCopier(ctx, source, target) })
	s.declared, err = schemas.ParseDeclared(s.parts)
	return err
}

func (s *copiedSchemas) openCopier(ctx context.Context, source, target *copyEnd) (*schemas.Copier, error) {
	const hint = "If the records have no schemas, or both topics use one registry, add --schemas none"
	address := func(e *copyEnd) string { return cmp.Or(e.registry.address, e.props[schemas.URLProperty]) }
	isShared := address(source) == address(target) && (address(source) != "" || source.flags == target.flags)
	from, err := s.source()
	switch {
	case err != nil && isShared && address(source) == "" && s.parts == "":
		return nil, nil // the cluster has no registry that is known, and its consumers read both topics with the same one
	case err != nil:
		return nil, fmt.Errorf("it begins like a schema id, but %w\n%s", err, hint)
	}
	to, err := target.registry.open(ctx)
	if err != nil {
		return nil, fmt.Errorf("it begins like a schema id, but the target's registry (--target-registry) is unknown: %w\n%s", err, hint)
	}
	return schemas.NewCopier(schemas.CopyOptions{
		Source: from, Target: to, Topic: target.topic, Declared: s.declared, SameRegistry: isShared, IgnoreRules: s.ignoreRules,
		Report: func(text string) { fmt.Fprintln(source.flags.session.Err, text) },
	}), nil
}

func (s *copiedSchemas) translate(ctx context.Context, r *recordjson.Record) error {
	for _, part := range []schemas.Part{schemas.Key, schemas.Value} {
		if !part.BeginsLikeID(r) || s.declared.Excludes(part) {
			s.hasPlainValues = s.hasPlainValues || part == schemas.Value && len(r.Value.Bytes) > 0
			continue
		}
		copier, err := s.copier()
		if copier != nil {
			err = s.translatePart(ctx, copier, r, part)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", part, err)
		}
	}
	return nil
}

// translatePart rejects a value that the source's registry does not know, because that registry may be the wrong one. Keys are often
// longs, and one of some hundred binary values begins like an id by chance, so neither shows such a mistake.
func (s *copiedSchemas) translatePart(ctx context.Context, copier *schemas.Copier, r *recordjson.Record, part schemas.Part) error {
	copied, err := copier.Copy(ctx, r, part)
	if copied || err != nil || part == schemas.Key || s.hasPlainValues || copier.SameRegistry {
		return err
	}
	return errors.New("it begins like a schema id, but no schema of the source's registry fits it\n" +
		"Name the source's registry with --registry. If the values are binary, add --schemas none, or --schemas key")
}

// keyDecoder lets --key match a key with a schema by its JSON.
func (s *copiedSchemas) keyDecoder(format string) func(context.Context, *recordjson.Record) error {
	decoder := &schemas.Decoder{Undecoded: func(*recordjson.Record, schemas.Part, error) {}} // such a key is compared by its bytes
	if format == "text" && !s.declared.Excludes(schemas.Key) {
		decoder.Registry = s.source
	}
	return decoder.Decode
}
