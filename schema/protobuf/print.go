package protobuf

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/gregor-broker/gregor/schema/registry"
)

// printer writes a descriptor as the text of a .proto file, always in the same form.
type printer struct {
	strings.Builder
	indent   int
	compiled *compiled
	sorted   bool
	names    *scopes
	file     protoreflect.FileDescriptor
	// block is set after a nested message, which an empty line keeps apart from fields.
	block bool
	// replaced are options that stand in for an element's own.
	replaced map[protoreflect.FullName]proto.Message
	// spellsOut has the messages whose maps are printed as lists of entries.
	spellsOut map[protoreflect.FullName]bool
	// placeholders has the messages that are printed with placeholders for their map entries.
	placeholders map[protoreflect.FullName]bool
}

// printFile gives the text of a file. Sorted orders what users may write in any order. Messages
// are not among it: their order decides what the indexes in records mean.
func printFile(file *compiled, sorted bool) string { return newPrinter(file, sorted).print() }

func newPrinter(file *compiled, sorted bool) *printer {
	return &printer{
		compiled: file, sorted: sorted, names: newScopes(file.FileDescriptor), file: file.FileDescriptor,
		replaced: map[protoreflect.FullName]proto.Message{}, spellsOut: map[protoreflect.FullName]bool{},
	}
}

func (p *printer) print() string {
	file := p.compiled
	if file.Syntax() == protoreflect.Editions {
		p.line("edition = %q;", strings.TrimPrefix(file.edition.String(), "EDITION_"))
	} else {
		p.line("syntax = %q;", file.Syntax().String())
	}
	if file.Package() != "" {
		p.line("package %s;", file.Package())
	}
	p.imports()
	if options := p.optionsOf(file); len(options) > 0 {
		p.gap()
		p.optionLines(options)
	}
	p.scope(file.FileDescriptor, nil)
	for i := range file.Services().Len() {
		p.gap()
		p.service(file.Services().Get(i))
	}
	return renamePackage(p.String(), string(file.Package()), file.written.pkg)
}

func (p *printer) imports() {
	var lines []string
	for i := range p.file.Imports().Len() {
		imported := p.file.Imports().Get(i)
		kind := ""
		if imported.IsPublic {
			kind = "public "
		}
		lines = append(lines, "import "+kind+quote(imported.Path())+";")
	}
	if p.sorted {
		slices.Sort(lines)
	}
	if len(lines) > 0 {
		p.gap()
	}
	for _, line := range lines {
		p.line("%s", line)
	}
}

func (p *printer) line(format string, args ...any) {
	if p.block {
		p.gap()
	}
	p.WriteString(strings.Repeat("  ", p.indent))
	fmt.Fprintf(p, format, args...)
	p.WriteByte('\n')
}

// gap is an empty line before what follows, unless a block begins here.
func (p *printer) gap() {
	p.block = false
	if text := p.String(); !strings.HasSuffix(text, "{\n") {
		p.WriteByte('\n')
	}
}

func (p *printer) open(format string, args ...any) {
	p.line(format+" {", args...)
	p.indent++
}

func (p *printer) close() {
	p.block = false
	p.indent--
	p.line("}")
}

// parent is a file or a message.
type parent interface {
	protoreflect.Descriptor
	Messages() protoreflect.MessageDescriptors
	Enums() protoreflect.EnumDescriptors
	Extensions() protoreflect.ExtensionDescriptors
}

// scope prints what a file or message declares.
//
// Maps and groups declare messages without saying so, and these count in the indexes by which
// records name their message. So each field of that kind is printed when it is the turn of its
// message.
func (p *printer) scope(of parent, fields protoreflect.FieldDescriptors) {
	next := 0
	before := func(field protoreflect.FieldDescriptor) {
		m := implied(field)
		if field.IsMap() {
			// Maps take the places of entries in turn, so that sorting fields moves no other message.
			m = nextEntry(of, next)
		}
		if m != nil && (!field.IsMap() || p.isMap(field)) {
			p.messages(of, &next, m.Index())
			next = m.Index() + 1
		}
	}
	if m, ok := of.(protoreflect.MessageDescriptor); ok && p.placeholders[m.FullName()] && !hasGroup(m) {
		p.messages(of, &next, of.Messages().Len()) // Compilers then put the real entries last.
	}
	if fields != nil {
		p.fields(fields, before)
	}
	for i := range of.Extensions().Len() {
		ext := of.Extensions().Get(i)
		p.messages(of, &next, nextImplied(of, i))
		before(ext)
		p.gap()
		p.open("extend %s", p.names.short(ext.ContainingMessage(), of))
		p.field(ext)
		p.close()
	}
	p.messages(of, &next, of.Messages().Len())
	for i := range of.Enums().Len() {
		p.gap()
		p.enum(of.Enums().Get(i))
	}
}

func nextEntry(of parent, from int) protoreflect.MessageDescriptor {
	for i := from; i < of.Messages().Len(); i++ {
		if m := of.Messages().Get(i); m.IsMapEntry() {
			return m
		}
	}
	return nil
}

// isMap says whether a field is printed as a map.
func (p *printer) isMap(f protoreflect.FieldDescriptor) bool {
	return f.IsMap() && !p.spellsOut[f.Parent().FullName()]
}

// implied is the message that a field declares besides itself, if any.
func implied(field protoreflect.FieldDescriptor) protoreflect.MessageDescriptor {
	if field.IsMap() || isGroup(field) {
		return field.Message()
	}
	return nil
}

// nextImplied is the index of the first message that an extension from i on declares, or the end.
func nextImplied(of parent, i int) int {
	for ; i < of.Extensions().Len(); i++ {
		if m := implied(of.Extensions().Get(i)); m != nil {
			return m.Index()
		}
	}
	return of.Messages().Len()
}

// isGroup tells the groups of proto2, which declare their message, from the delimited fields of
// editions, which do not.
func isGroup(field protoreflect.FieldDescriptor) bool {
	return field.Kind() == protoreflect.GroupKind && field.ParentFile().Syntax() == protoreflect.Proto2
}

func (p *printer) messages(of parent, next *int, end int) {
	for ; *next < end; *next++ {
		m := of.Messages().Get(*next)
		if m.IsMapEntry() && !p.spellsOut[of.FullName()] {
			if p.placeholders[of.FullName()] {
				p.line("message Map%d%s {}", *next, placeholderSuffix)
				p.block = true
			}
			continue
		}
		p.gap()
		p.open("message %s", m.Name())
		p.body(m)
		p.close()
		p.block = true
	}
}

func (p *printer) body(m protoreflect.MessageDescriptor) {
	p.optionLines(p.optionsOf(m))
	p.reserved(m.ReservedRanges(), m.ReservedNames())
	for i := range m.ExtensionRanges().Len() {
		r := m.ExtensionRanges().Get(i)
		p.line("extensions %s%s;", span(int64(r[0]), int64(r[1])-1, maxFieldNumber),
			p.inline(p.knownOptions(m.ExtensionRangeOptions(i))))
	}
	p.spellsOut[m.FullName()] = !p.sorted && p.compiled.written.needsEntries(m)
	p.scope(m, m.Fields())
}

func listOf[T any](list interface {
	Len() int
	Get(int) T
},
) []T {
	all := make([]T, list.Len())
	for i := range all {
		all[i] = list.Get(i)
	}
	return all
}

func (p *printer) fields(fields protoreflect.FieldDescriptors, before func(protoreflect.FieldDescriptor)) {
	all := listOf(fields)
	if p.sorted && !slices.ContainsFunc(all, isGroup) { // A group is a message, too.
		slices.SortFunc(all, func(a, b protoreflect.FieldDescriptor) int { return cmp.Compare(a.Number(), b.Number()) })
	}
	members := map[protoreflect.OneofDescriptor][]protoreflect.FieldDescriptor{}
	for _, f := range all {
		members[oneofOf(f)] = append(members[oneofOf(f)], f)
	}
	for _, f := range all {
		switch oneof := oneofOf(f); {
		case oneof == nil:
			before(f)
			p.field(f)
		case members[oneof][0] == f:
			for _, member := range members[oneof] {
				before(member)
			}
			p.open("oneof %s", oneof.Name())
			p.optionLines(p.optionsOf(oneof))
			for _, member := range members[oneof] {
				p.field(member)
			}
			p.close()
		}
	}
}

func (p *printer) field(f protoreflect.FieldDescriptor) {
	name, what := string(f.Name()), p.typeOf(f)
	if isGroup(f) {
		name, what = string(f.Message().Name()), "group"
	}
	options := p.optionsOf(f)
	if f.HasDefault() {
		options = append([]option{{"default", defaultOf(f)}}, options...)
	}
	if !f.IsExtension() && f.JSONName() != registry.DefaultJSONName(string(f.Name())) {
		options = append(options, option{"json_name", quote(f.JSONName())})
	}
	line := fmt.Sprintf("%s%s %s = %d%s", p.label(f), what, name, f.Number(), p.inline(options))
	if !isGroup(f) {
		p.line("%s;", line)
		return
	}
	p.open("%s", line)
	p.body(f.Message())
	p.close()
}

func (p *printer) label(f protoreflect.FieldDescriptor) string {
	switch syntax := f.ParentFile().Syntax(); {
	case p.isMap(f) || f.ContainingOneof() != nil && !f.ContainingOneof().IsSynthetic():
		return ""
	case f.Cardinality() == protoreflect.Repeated:
		return "repeated "
	case syntax == protoreflect.Editions:
		return ""
	case f.Cardinality() == protoreflect.Required:
		return "required "
	case syntax == protoreflect.Proto2 || f.HasOptionalKeyword():
		return "optional "
	}
	return ""
}

func (p *printer) typeOf(f protoreflect.FieldDescriptor) string {
	switch {
	case p.isMap(f):
		return "map<" + f.MapKey().Kind().String() + ", " + p.typeOf(f.MapValue()) + ">"
	case f.Enum() != nil:
		return p.names.short(f.Enum(), f.Parent())
	case f.Message() != nil:
		return p.names.short(f.Message(), f.Parent())
	}
	return f.Kind().String()
}

func (p *printer) enum(e protoreflect.EnumDescriptor) {
	p.open("enum %s", e.Name())
	p.optionLines(p.optionsOf(e))
	values := listOf(e.Values())
	if p.sorted { // The first value is the default.
		slices.SortStableFunc(values[1:], func(a, b protoreflect.EnumValueDescriptor) int { return cmp.Compare(a.Number(), b.Number()) })
	}
	for _, v := range values {
		p.line("%s = %d%s;", v.Name(), v.Number(), p.inline(p.optionsOf(v)))
	}
	p.reserved(enumRanges{e.ReservedRanges()}, e.ReservedNames())
	p.close()
}

func (p *printer) service(s protoreflect.ServiceDescriptor) {
	p.open("service %s", s.Name())
	p.optionLines(p.optionsOf(s))
	for i := range s.Methods().Len() {
		m := s.Methods().Get(i)
		line := fmt.Sprintf("rpc %s(%s%s) returns (%s%s)", m.Name(), stream(m.IsStreamingClient()), p.names.short(m.Input(), s),
			stream(m.IsStreamingServer()), p.names.short(m.Output(), s))
		options := p.optionsOf(m)
		if len(options) == 0 {
			p.line("%s;", line)
			continue
		}
		p.open("%s", line)
		p.optionLines(options)
		p.close()
	}
	p.close()
}

func stream(yes bool) string {
	if yes {
		return "stream "
	}
	return ""
}

const maxFieldNumber = 1<<29 - 1

// ranges has the reserved numbers of a message or an enum, the end excluded.
type ranges interface {
	Len() int
	Get(i int) [2]protoreflect.FieldNumber
}

// enumRanges gives ranges whose ends are included the form of the others. The highest end does
// not fit, and is the lowest number then, which [span] knows.
type enumRanges struct{ protoreflect.EnumRanges }

func (r enumRanges) Get(i int) [2]protoreflect.FieldNumber {
	got := r.EnumRanges.Get(i)
	return [2]protoreflect.FieldNumber{protoreflect.FieldNumber(got[0]), protoreflect.FieldNumber(got[1])}
}

func (p *printer) reserved(numbers ranges, names protoreflect.Names) {
	last, highest := int64(1), int64(maxFieldNumber)
	if _, ok := numbers.(enumRanges); ok {
		last, highest = 0, math.MaxInt32
	}
	var all []string
	for i := range numbers.Len() {
		r := numbers.Get(i)
		all = append(all, span(int64(r[0]), int64(r[1])-last, highest))
	}
	if len(all) > 0 {
		p.line("reserved %s;", strings.Join(all, ", "))
	}
	all = nil
	for i := range names.Len() {
		if name := string(names.Get(i)); p.file.Syntax() == protoreflect.Editions {
			all = append(all, name)
		} else {
			all = append(all, quote(name))
		}
	}
	if len(all) > 0 {
		p.line("reserved %s;", strings.Join(all, ", "))
	}
}

func span(first, last, highest int64) string {
	switch {
	case first == last:
		return strconv.FormatInt(first, 10)
	case last >= highest:
		return fmt.Sprintf("%d to max", first)
	}
	return fmt.Sprintf("%d to %d", first, last)
}

func defaultOf(f protoreflect.FieldDescriptor) string {
	if f.Kind() == protoreflect.EnumKind {
		return string(f.DefaultEnumValue().Name())
	}
	return scalar(f, f.Default())
}

// scalar writes a value as a .proto file does.
func scalar(f protoreflect.FieldDescriptor, v protoreflect.Value) string {
	switch f.Kind() {
	case protoreflect.StringKind:
		return quote(v.String())
	case protoreflect.BytesKind:
		return quote(string(v.Bytes()))
	case protoreflect.EnumKind:
		if value := f.Enum().Values().ByNumber(v.Enum()); value != nil {
			return string(value.Name())
		}
		return strconv.Itoa(int(v.Enum()))
	case protoreflect.FloatKind:
		return float(v.Float(), 32)
	case protoreflect.DoubleKind:
		return float(v.Float(), 64)
	}
	return v.String()
}

func float(v float64, bits int) string {
	switch {
	case math.IsInf(v, 1):
		return "inf"
	case math.IsInf(v, -1):
		return "-inf"
	case math.IsNaN(v):
		return "nan"
	}
	return strconv.FormatFloat(v, 'g', -1, bits)
}

// quote writes a string literal. What is not printable ASCII is written in octal, the one
// escape that cannot swallow the character after it.
func quote(s string) string {
	var b strings.Builder
	b.WriteByte('"')
	for i := range len(s) {
		switch c := s[i]; {
		case c == '"' || c == '\\':
			b.WriteByte('\\')
			b.WriteByte(c)
		case c < ' ' || c > '~':
			fmt.Fprintf(&b, "\\%03o", c)
		default:
			b.WriteByte(c)
		}
	}
	b.WriteByte('"')
	return b.String()
}

// option is one that is set, ready to print.
type option struct{ name, value string }

func sortOptions(options []option) {
	slices.SortStableFunc(options, func(a, b option) int { return cmp.Compare(a.name, b.name) })
}
