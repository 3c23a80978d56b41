package schemas

import (
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"
)

// RegisterWithImports registers a .proto file after the files that it imports, directly or not. As with Confluent's serializers, the
// subject of an imported file is its name in the import. All files are compiled first, so a missing import registers nothing.
// The result has the schemas in the order of their registration, also those before an error.
func (r *Registry) RegisterWithImports(ctx context.Context, subject, file string, importPaths []string) ([]sr.SubjectSchema, error) {
	compiled, err := compileProto(file, importPaths)
	if err != nil {
		return nil, err
	}
	var registered []sr.SubjectSchema
	references := map[string]sr.SchemaReference{}
	register := func(subject, name, text string) (sr.SubjectSchema, error) {
		s := sr.Schema{Schema: text, Type: sr.TypeProtobuf}
		for _, imported := range importsOf(text) {
			if reference, ok := references[imported]; ok {
				s.References = append(s.References, reference)
			}
		}
		added, err := r.Register(ctx, subject, s)
		if err != nil {
			return added, fmt.Errorf("%s: %w", name, err)
		}
		registered = append(registered, added)
		return added, nil
	}
	for _, imported := range compiled.imports {
		if strings.HasPrefix(imported.Name, "google/protobuf/") { // every registry has these files
			continue
		}
		added, err := register(InContextOf(subject, imported.Name), imported.Name, imported.Source.Text)
		if err != nil {
			return registered, err
		}
		references[imported.Name] = sr.SchemaReference{Name: imported.Name, Subject: imported.Name, Version: added.Version}
	}
	_, err = register(subject, file, compiled.text)
	return registered, err
}
