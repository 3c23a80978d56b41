package protobuf

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/schema/registry"
)

// What a schema may cost. A topic with default settings takes no larger schema than this.
const (
	maxText    = 1 << 20
	maxWeb     = 4 << 20
	maxImports = 1000
	maxNesting = 100
	// maxPaths bounds in how many ways a file reaches others through "import public": the
	// linker walks each way for each name.
	maxPaths = 1000
	// maxPairs bounds the fields of a message times its oneofs: the linker looks at each pair.
	// Every optional field of proto3 is a oneof, too.
	maxPairs = 4 << 20
)

// maxTextWithTrees is the text after which imports are linked without their syntax trees. A tree takes many times
// the memory of its text, and the linker needs it only for the line numbers in errors.
const maxTextWithTrees = 256 << 10

// rootPath is what the schema itself is called while it is compiled. No import can mean it.
const rootPath = "(this schema)"

// web is a schema with all that it imports, before it is linked.
type web struct {
	references map[string]*registry.Source
	files      map[string]*node
	bytes      int
	// extensions counts those that each file imports.
	extensions int
	// absent says which import has no reference, if one has none.
	absent error
}

// node is a parsed file of a web.
type node struct {
	parsed parser.Result
	// paths counts the ways to files through public imports, this file included.
	paths int
	// open marks a file whose imports are being read, to find circles.
	open bool
	// visible are the extensions that the file can name, exported those that its importers can.
	visible  extensionSet
	exported []extensionSet
	// aside has an entry for each of the file's [elements], if it is a text.
	aside []setAside
	asWritten
}

// compiled is a file and what resolves the options that users declared.
type compiled struct {
	protoreflect.FileDescriptor
	edition descriptorpb.Edition
	options *protoregistry.Types
	// files are the file and all that it imports.
	files   *protoregistry.Files
	written asWritten
	// writtenInRecords is that of the [recordsFile].
	writtenInRecords asWritten
}

// compile parses and links a schema.
func compile(text string, references []registry.Reference) (*compiled, error) {
	file, err := compileSource(text, references)
	if err != nil || !isDescriptor(text) {
		return file, err
	}
	// The rules for files hold for texts. So a descriptor counts as the text that it stands
	// for, and what no text can say is refused.
	return compileSource(printFile(file, false), references)
}

func compileSource(text string, references []registry.Reference) (*compiled, error) {
	// A program can hold only one file of a name.
	named, err := registry.ByName(references, maxImports)
	if err != nil {
		return nil, err
	}
	w := &web{references: named, files: map[string]*node{}}
	if _, err := w.read(rootPath, text); err != nil {
		return nil, err
	}
	compiler := protocompile.Compiler{
		MaxParallelism: 1,
		Resolver: protocompile.ResolverFunc(func(path string) (protocompile.SearchResult, error) {
			known := w.files[path]
			switch {
			case known == nil:
				if found, err := standard.FindFileByPath(path); err == nil {
					return found, nil
				}
				// An import without a reference is empty. That is enough if it only declared options.
				return protocompile.SearchResult{Proto: &descriptorpb.FileDescriptorProto{Name: &path}}, nil
			case known.parsed.AST() == nil:
				return protocompile.SearchResult{Proto: known.parsed.FileDescriptorProto()}, nil
			}
			return protocompile.SearchResult{ParseResult: known.parsed}, nil
		}),
	}
	files, err := compiler.Compile(context.Background(), rootPath)
	if err != nil && w.absent != nil {
		return nil, fmt.Errorf("%w; %w", explain(err), w.absent)
	}
	if err != nil {
		return nil, explain(err)
	}
	result := files[0].(linker.Result)
	all := &protoregistry.Files{}
	indexed, err := w.index(result, all)
	if err != nil {
		return nil, err
	}
	var inRecords asWritten
	if n := w.files[recordsFile(indexed).Path()]; n != nil {
		inRecords = n.asWritten
	}
	return &compiled{indexed, result.FileDescriptorProto().GetEdition(), visibleExtensions(indexed), all, w.files[rootPath].asWritten, inRecords}, nil
}

// index makes the descriptors of the compiler into those of the runtime, with all that they
// import. The compiler's look through a list for each name and number.
func (w *web) index(file protoreflect.FileDescriptor, done *protoregistry.Files) (protoreflect.FileDescriptor, error) {
	if known, err := done.FindFileByPath(file.Path()); err == nil {
		return known, nil
	}
	for i := range file.Imports().Len() {
		if _, err := w.index(file.Imports().Get(i).FileDescriptor, done); err != nil {
			return nil, err
		}
	}
	indexed := file
	if result, ok := file.(linker.Result); ok {
		if n := w.files[file.Path()]; n != nil {
			n.putBack(result.FileDescriptorProto())
		}
		var err error
		if indexed, err = protodesc.NewFile(result.FileDescriptorProto(), done); err != nil {
			return nil, in(file.Path(), err)
		}
	}
	return indexed, done.RegisterFile(indexed)
}

// read parses a file and what it imports.
func (w *web) read(path, text string) (*node, error) {
	if len(text) > maxText {
		return nil, in(path, fmt.Errorf("the schema has %d bytes; %d are allowed", len(text), maxText))
	}
	if w.bytes += len(text); w.bytes > maxWeb {
		return nil, fmt.Errorf("the schema and its imports have more than %d bytes", maxWeb)
	}
	legal, pkg := legalizePackage(text)
	parsed, err := parse(path, legal)
	if err != nil {
		return nil, err
	}
	file := parsed.FileDescriptorProto()
	if tooManyPairs(file.MessageType) {
		return nil, in(path, errors.New("a message has too many fields and oneofs"))
	}
	n := &node{parsed: parsed, open: true, paths: 1, asWritten: asWritten{pkg: cmp.Or(pkg, file.GetPackage())}}
	w.files[path] = n
	isText, dropsTree := parsed.AST() != nil, path != rootPath && w.bytes > maxTextWithTrees
	if dropsTree && len(file.GetDependency()) > 0 {
		// A chain of imports would hold all of its trees at once, so the text is parsed again afterwards.
		n.parsed = parser.ResultWithoutAST(file)
	}
	if err := w.readImports(path, n); err != nil {
		return nil, err
	}
	if isText {
		if n.parsed.AST() == nil {
			if n.parsed, err = parse(path, legal); err != nil {
				return nil, err
			}
		}
		n.takeOut()
	}
	if n.lacksMeta() {
		return w.read(path, text+metaImport)
	}
	n.open, n.visible = false, nil
	if dropsTree {
		n.parsed = parser.ResultWithoutAST(n.parsed.FileDescriptorProto())
	}
	return n, nil
}

func (w *web) readImports(path string, n *node) error {
	file := n.parsed.FileDescriptorProto()
	own := extensionsOf(file)
	n.visible, n.exported = maps.Clone(own), []extensionSet{own}
	all := 1
	for i, name := range file.GetDependency() {
		imported, err := w.importFile(path, name)
		if err != nil {
			return err
		}
		if all += imported.paths; all > maxPaths {
			return in(path, errors.New("the public imports make too many ways between the files"))
		}
		if slices.Contains(file.PublicDependency, int32(i)) {
			n.paths += imported.paths
			n.exported = append(n.exported, imported.exported...)
		}
		for _, set := range imported.exported {
			if w.extensions += len(set); w.extensions > maxPairs {
				return errors.New("the files import too many extensions")
			}
			maps.Copy(n.visible, set)
		}
	}
	return nil
}

func tooManyPairs(messages []*descriptorpb.DescriptorProto) bool {
	return slices.ContainsFunc(messages, func(m *descriptorpb.DescriptorProto) bool {
		return len(m.Field)*len(m.OneofDecl) > maxPairs || tooManyPairs(m.NestedType)
	})
}

func (w *web) importFile(from, name string) (*node, error) {
	if known := w.files[name]; known != nil {
		if known.open {
			return nil, in(from, fmt.Errorf("import %q goes in a circle", name))
		}
		return known, nil
	}
	if _, err := standard.FindFileByPath(name); err == nil {
		return &node{paths: 1}, nil
	}
	if source := w.references[name]; source != nil {
		return w.read(name, source.Text)
	}
	if text, ok := builtIn(name); ok {
		return w.read(name, text)
	}
	w.absent = cmp.Or(w.absent, in(from, fmt.Errorf("import %q has no reference of that name", name)))
	n := w.files[from]
	if f := n.parsed.FileDescriptorProto(); len(f.MessageType)+len(f.EnumType)+len(f.Service)+len(f.Extension) == 0 {
		return nil, w.absent // The file is nothing but its imports.
	}
	n.absent = append(n.absent, name)
	return &node{paths: 1}, nil
}

func parse(path, source string) (parser.Result, error) {
	if isDescriptor(source) {
		file, err := descriptor(source)
		if err != nil {
			return nil, in(path, err)
		}
		file.Name = proto.String(path)
		return parser.ResultWithoutAST(file), nil
	}
	source = text.TrimMark(source)
	if err := checkText(source); err != nil {
		return nil, in(path, err)
	}
	handler := tolerant()
	tree, err := parser.Parse(path, strings.NewReader(source), handler)
	if err != nil {
		return nil, explain(err)
	}
	result, err := parser.ResultFromAST(tree, true, handler)
	if err != nil && !errors.Is(err, reporter.ErrInvalidSource) { // That one stands for what was tolerated.
		return nil, explain(err)
	}
	return result, nil
}

// checkText refuses what the parser would answer in odd words or at a high price.
func checkText(text string) error {
	if strings.TrimSpace(text) == "" {
		return errors.New("the schema is empty")
	}
	if !utf8.ValidString(text) || strings.ContainsRune(text, 0) {
		return errors.New("the schema is not UTF-8 text")
	}
	if deepest(text) > maxNesting {
		return fmt.Errorf("the schema has brackets more than %d deep", maxNesting)
	}
	return nil
}

// deepest is how far brackets are nested outside strings and comments.
func deepest(text string) int {
	depth, most := 0, 0
	for i := 0; i < len(text); i++ {
		switch c := text[i]; c {
		case '{', '[', '(', '<':
			depth++
			most = max(most, depth)
		case '}', ']', ')', '>':
			depth = max(depth-1, 0)
		case '"', '\'':
			for i++; i < len(text) && text[i] != c && text[i] != '\n'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
		case '/':
			rest := text[i:]
			end := 0
			if strings.HasPrefix(rest, "//") {
				end = strings.IndexByte(rest, '\n')
			} else if strings.HasPrefix(rest, "/*") {
				if end = strings.Index(rest[2:], "*/"); end >= 0 {
					end += 3
				}
			}
			if end < 0 {
				return most
			}
			i += end
		}
	}
	return most
}

// isDescriptor tells base64 from text: every file of Protobuf has a character that base64
// has not, such as a space or a semicolon.
func isDescriptor(text string) bool {
	text = strings.TrimSpace(text)
	return text != "" && strings.IndexFunc(text, func(c rune) bool {
		return (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') &&
			c != '+' && c != '/' && c != '=' && c != '\n' && c != '\r'
	}) < 0
}

func descriptor(text string) (*descriptorpb.FileDescriptorProto, error) {
	raw, err := base64.StdEncoding.DecodeString(strings.TrimSpace(text))
	if err != nil {
		return nil, errors.New("the schema is neither the text of a .proto file nor a descriptor in base64")
	}
	file := &descriptorpb.FileDescriptorProto{}
	if err := (proto.UnmarshalOptions{RecursionLimit: maxNesting}).Unmarshal(raw, file); err != nil {
		return nil, errors.New("the schema is base64, but not of a FileDescriptorProto")
	}
	file.SourceCodeInfo = nil
	if err := checkNames(file); err != nil {
		return nil, err
	}
	return file, nil
}

// in names the file to which an error belongs, unless that is the schema itself.
func in(path string, err error) error {
	if path == rootPath {
		return err
	}
	return fmt.Errorf("import %q: %w", path, err)
}

// explain turns an error of the compiler into a sentence that names the place.
func explain(err error) error {
	var panicked protocompile.PanicError
	if errors.As(err, &panicked) {
		return errors.New("the schema cannot be compiled")
	}
	var at reporter.ErrorWithPos
	if !errors.As(err, &at) {
		return err
	}
	pos := at.GetPosition()
	if pos.Line == 0 {
		return in(pos.Filename, at.Unwrap())
	}
	return in(pos.Filename, fmt.Errorf("line %d, column %d: %w", pos.Line, pos.Col, at.Unwrap()))
}
