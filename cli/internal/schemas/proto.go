package schemas

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/parser/fastscan"

	"github.com/gregor-broker/gregor/admin/recordjson"
	"github.com/gregor-broker/gregor/internal/textfile"
	"github.com/gregor-broker/gregor/schema/decode"
	"github.com/gregor-broker/gregor/schema/protobuf"
	"github.com/gregor-broker/gregor/schema/registry"
)

// protoSchema is what protobuf.Format parses.
type protoSchema interface {
	registry.Encoder
	registry.MessageSet
	WithIndexes(message string, fields []byte) ([]byte, error)
	WithoutIndexes(payload []byte) ([]byte, error)
}

// Message is a message in a .proto file.
type Message struct {
	schema     protoSchema
	file, name string
}

// Messages are those of some .proto files, by their full names.
type Messages map[string]*Message

// LoadProto compiles files. It looks for imports in importPaths, then beside each file, then in the working directory.
// As with protoc, a file may also be named relative to one of importPaths.
func LoadProto(files, importPaths []string) (Messages, error) {
	messages := Messages{}
	for _, file := range files {
		compiled, err := compileProto(file, importPaths)
		if err != nil {
			return nil, err
		}
		for _, name := range compiled.schema.Messages() {
			messages[name] = &Message{compiled.schema, filepath.Base(file), name}
		}
	}
	return messages, nil
}

// compiledProto is a file with all that it imports. Each import stands after its own imports.
type compiledProto struct {
	text    string
	imports []registry.Reference
	schema  protoSchema
}

func compileProto(file string, importPaths []string) (compiledProto, error) {
	file = findProto(file, importPaths)
	loader := &protoLoader{directories: append(slices.Clone(importPaths), filepath.Dir(file), "."), seen: map[string]bool{}}
	text, err := loader.read(file)
	if err != nil {
		return compiledProto{}, err
	}
	parsed, err := protobuf.Format{}.Parse(text, loader.imports)
	if err != nil && loader.missing != "" {
		err = fmt.Errorf("%w; name the directory that has %s with -I", err, loader.missing)
	}
	if err != nil {
		return compiledProto{}, fmt.Errorf("%s: %w", file, err)
	}
	return compiledProto{text, loader.imports, parsed.(protoSchema)}, nil
}

func findProto(file string, importPaths []string) string {
	for _, directory := range append([]string{""}, importPaths...) {
		path := filepath.Join(directory, file)
		if _, err := os.Stat(path); err == nil {
			return path
		}
	}
	return file
}

// Find returns a message by its name, with or without the package. An empty name finds the only top-level message.
func (m Messages) Find(name string) (*Message, error) {
	var names []string
	for full := range m {
		if nested := m[full[:max(strings.LastIndexByte(full, '.'), 0)]] != nil; name != "" || !nested {
			names = append(names, full)
		}
	}
	slices.Sort(names)
	full, err := chooseMessage(names, name)
	return m[full], err
}

func chooseMessage(names []string, wanted string) (string, error) {
	if slices.Contains(names, wanted) {
		return wanted, nil
	}
	matches := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return wanted != "" && !strings.HasSuffix(name, "."+wanted) })
	switch len(matches) {
	case 0:
		return "", fmt.Errorf("there is no message %q; the schema has [%s]", wanted, strings.Join(names, ", "))
	case 1:
		return matches[0], nil
	}
	return "", fmt.Errorf("choose one of the messages %s", strings.Join(matches, ", "))
}

// decode also takes what a registry's serializer wrote. That begins with a zero, which no field of a message does.
func (m *Message) decode(data []byte) (_ recordjson.Data, err error) {
	d, fields := recordjson.Data{Bytes: data, Schema: m.file, Type: m.name}, data
	if _, payload, ok := decode.Split(data, nil); ok {
		if fields, err = m.schema.WithoutIndexes(payload); err != nil {
			return d, err
		}
	}
	payload, err := m.schema.WithIndexes(m.name, fields)
	if err == nil {
		d.Decoded, err = m.schema.JSON(payload)
	}
	return d, err
}

// protoLoader collects all files that a file imports, directly or not.
type protoLoader struct {
	directories []string
	seen        map[string]bool
	imports     []registry.Reference
	// missing is an import that is in none of the directories.
	missing string
}

func (l *protoLoader) read(path string) (string, error) {
	text, err := textfile.Bytes(path)
	if err != nil {
		return "", err
	}
	for _, name := range importsOf(string(text)) {
		if !l.seen[name] {
			l.seen[name] = true
			if err := l.readImport(name); err != nil {
				return "", err
			}
		}
	}
	return string(text), nil
}

func importsOf(text string) (names []string) {
	scanned, _ := fastscan.Scan("", strings.NewReader(text)) // the compiler reports syntax errors
	for _, imported := range scanned.Imports {
		names = append(names, imported.Path)
	}
	return names
}

func (l *protoLoader) readImport(name string) error {
	for _, directory := range l.directories {
		if text, err := l.read(filepath.Join(directory, name)); !os.IsNotExist(err) {
			l.imports = append(l.imports, registry.Reference{Name: name, Source: &registry.Source{Text: text}})
			return err
		}
	}
	if !strings.HasPrefix(name, "google/") { // the compiler has Google's common files
		l.missing = name
	}
	return nil
}
