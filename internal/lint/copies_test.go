package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// plumbing is a mechanism that one package owns.
type plumbing struct {
	// sign matches a qualified name, or the value of a literal as strconv.QuoteToASCII writes it.
	sign *regexp.Regexp
	use  string
	// except are files that have a reason.
	except []string
}

// writtenOnce is the plumbing by its owner.
var writtenOnce = map[string][]plumbing{"internal/text": textPlumbing, "storage/vfs": filePlumbing}

var filePlumbing = []plumbing{{
	regexp.MustCompile(`^os\.(CreateTemp|Rename)$`),
	"vfs.ReplacePrivate",
	[]string{
		"config/image/unread.go",                            // sets a file aside
		"migrate/export/clone.go", "migrate/export/logs.go", // move directories, and the copy of a segment
		"metadata/etcd/etcd.go", "metadata/etcdembed/restore.go", // move directories
		"metadata/etcdembed/read.go", // reads a temporary copy
	},
}}

var textPlumbing = []plumbing{
	{
		regexp.MustCompile(`\\ufeff|^"\\xff\\xfe"$|^"\\xfe\\xff"$|^unicode\.(BOMOverride|UTF16|UTF8BOM)$|^charmap\.`),
		"textfile.Read, textfile.Secret, text.NewReader or text.TrimMark",
		[]string{
			"storage/format/read.go", "storage/logdir/identity.go", // stored data
			"schema/schemacheck/json.go", // rejects a record that has the mark
		},
	},
	{regexp.MustCompile(`^" ?[kKMGTP]i?B"$|^"(?i:b?kmgt?p?e?)"$|^humanize\.(I?Bytes|ParseBytes)$`), "text.Size or text.ParseSize", nil},
	{regexp.MustCompile(`and %d more`), "text.List or text.AndMore", nil},
	{regexp.MustCompile(`%d %ss\b`), "text.Count", nil},
	{regexp.MustCompile(`^(unicode|strconv)\.IsGraphic$`), "text.OneLine", nil},
	{regexp.MustCompile(`^html\.UnescapeString$`), "text.Paragraphs", nil},
	{
		regexp.MustCompile(`^time\.(ParseDuration|ParseInLocation)$`),
		"text.ParseDuration or text.ParseTime",
		[]string{"broker/adminhttp/prestop.go", "broker/faults/faults.go"}, // programs send these, in Go's notation
	},
}

func TestPlumbingIsWrittenOnce(t *testing.T) {
	testutil.OnlyInFull(t, "reads all code of the module")
	linked := strings.Fields(string(goOutput(t, "list", "-deps", "./cmd/gregor", "./brokertest")))
	for _, p := range listPackages(t) {
		if !slices.Contains(linked, p.ImportPath) {
			continue
		}
		for _, name := range p.GoFiles {
			file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			for _, problem := range secondCopies(p.rel()+"/"+name, file) {
				t.Error(problem)
			}
		}
	}
}

func secondCopies(path string, code ast.Node) (problems []string) {
	ast.Inspect(code, func(n ast.Node) bool {
		var found string
		switch n := n.(type) {
		case *ast.BasicLit:
			if value, err := strconv.Unquote(n.Value); err == nil {
				found = strconv.QuoteToASCII(value)
			}
		case *ast.SelectorExpr:
			if x, ok := n.X.(*ast.Ident); ok {
				found = x.Name + "." + n.Sel.Name
			}
		}
		for owner, rules := range writtenOnce {
			for _, rule := range rules {
				if found != "" && rule.sign.MatchString(found) && !under(path, owner) && !slices.Contains(rule.except, path) {
					problems = append(problems, path+": "+found+" repeats what "+owner+" owns: use "+rule.use)
				}
			}
		}
		return true
	})
	return problems
}

func TestSecondCopiesAreFound(t *testing.T) {
	for expression, want := range map[string]string{
		`strings.TrimPrefix(s, "\ufeff")`: "text.TrimMark", `[]byte("\xef\xbb\xbf")`: "text.TrimMark", `r == '\uFEFF'`: "text.TrimMark",
		`[]string{"B", "GB"}`: "text.Size", `f("%s and %d more")`: "text.List", `f("%d %ss")`: "text.Count",
		`unicode.IsGraphic(r)`: "text.OneLine", `html.UnescapeString(s)`: "text.Paragraphs", `time.ParseDuration(s)`: "text.ParseDuration",
		`os.Rename(a+".new", a)`: "vfs.ReplacePrivate", `os.CreateTemp(dir, "")`: "storage/vfs",
		`f("larger than 4 MiB", "%d more records")`: "",
	} {
		code, err := parser.ParseExpr(expression)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(secondCopies("x.go", code), "\n"); (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", expression, got, want)
		}
	}
}
