package schemas

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"
)

// protoFile is a .proto file with its subject. As with Confluent's serializers, the subject of an imported file is its name in the import.
type protoFile struct{ name, subject, text string }

// withImports returns a file after the files that it imports, directly or not. All files are compiled, so no import is missing.
func withImports(subject, file string, importPaths []string) (files []protoFile, _ error) {
	compiled, err := compileProto(file, importPaths)
	if err != nil {
		return nil, err
	}
	for _, imported := range compiled.imports {
		if !strings.HasPrefix(imported.Name, "google/protobuf/") { // every registry has these files
			files = append(files, protoFile{imported.Name, InContextOf(subject, imported.Name), imported.Source.Text})
		}
	}
	return append(files, protoFile{file, subject, compiled.text}), nil
}

// schema takes the versions of the imports, by their names.
func (f protoFile) schema(versions map[string]int) sr.Schema {
	s := sr.Schema{Schema: f.text, Type: sr.TypeProtobuf}
	for _, name := range importsOf(f.text) {
		if version, ok := versions[name]; ok {
			s.References = append(s.References, sr.SchemaReference{Name: name, Subject: name, Version: version})
		}
	}
	return s
}

// RegisterWithImports registers a .proto file after the files that it imports.
// The result has the schemas in the order of their registration, also those before an error.
func (r *Registry) RegisterWithImports(ctx context.Context, subject, file string, importPaths []string) (registered []sr.SubjectSchema, _ error) {
	files, err := withImports(subject, file, importPaths)
	if err != nil {
		return nil, err
	}
	versions := map[string]int{}
	for _, f := range files {
		added, err := r.Register(ctx, f.subject, f.schema(versions))
		if err != nil {
			return registered, fmt.Errorf("%s: %w", f.name, err)
		}
		registered, versions[f.name] = append(registered, added), added.Version
	}
	return registered, nil
}

// ErrUnregisteredImport says that a check has no verdict, because a registry compares a file only with imports that it has.
var ErrUnregisteredImport = errors.New("the registry lacks this version of an import")

// Verdict is the result of a check of one file.
type Verdict struct {
	sr.CheckCompatibilityResult
	File, Subject string
	// IsNew says that the subject has no versions.
	IsNew bool
}

// CheckWithImports checks what RegisterWithImports would register. The verdict is that of the first incompatible import, or of the file.
func (r *Registry) CheckWithImports(ctx context.Context, subject, file string, importPaths []string) (v Verdict, _ error) {
	files, err := withImports(subject, file, importPaths)
	if err != nil {
		return v, err
	}
	versions := map[string]int{} // 0 for a file that is not registered
	for i, f := range files {
		s := f.schema(versions)
		v, versions[f.name] = Verdict{File: f.name, Subject: f.subject}, 0
		if at := slices.IndexFunc(s.References, func(ref sr.SchemaReference) bool { return ref.Version == 0 }); at >= 0 {
			if _, err := r.Version(ctx, f.subject, Latest); err == nil {
				return v, fmt.Errorf("%s: %w; register %s first", f.name, ErrUnregisteredImport, s.References[at].Name)
			} else if !IsNotFound(err) {
				return v, err
			}
			v.Is, v.IsNew = true, true // a new subject takes any file that compiles
			continue
		}
		if isImport := i < len(files)-1; isImport {
			found, err := r.request(ctx, http.MethodPost, subjectPath(f.subject), s)
			if versions[f.name] = found.Version; err == nil {
				continue
			} else if !IsNotFound(err) {
				return v, fmt.Errorf("%s: %w", f.name, err)
			}
		}
		if v.CheckCompatibilityResult, v.IsNew, err = r.Check(ctx, f.subject, s); err != nil {
			return v, fmt.Errorf("%s: %w", f.name, err)
		} else if !v.Is {
			break
		}
	}
	return v, nil
}
