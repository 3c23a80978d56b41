package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// readsErrorTexts names the files that may decide by the text of an error, because a library's errors have no type.
// Texts that the commands get belong in cli/internal/reason.
var readsErrorTexts = map[string]string{
	"broker/secure/pkcs12.go":      "go-pkcs12",
	"schema/protobuf/tolerance.go": "protocompile",
	"cli/short/follow.go":          "pflag",
	"metadata/etcdembed/hold.go":   "etcd",
}

// A decision by a text changes when somebody rewords a message, and differs between the releases in a cluster.
func TestNothingDecidesByTheTextOfAnError(t *testing.T) {
	unused := maps.Clone(readsErrorTexts)
	for _, p := range listPackages(t) {
		if unbound(p.rel()) {
			continue
		}
		for _, name := range p.GoFiles {
			path := filepath.Join(p.Dir, name)
			src, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			found := decisionsByErrorText(t, path, string(src))
			if rel := p.rel() + "/" + name; len(found) > 0 && readsErrorTexts[rel] != "" {
				delete(unused, rel)
				continue
			}
			for _, at := range found {
				t.Errorf("%s decides by the text of an error: use errors.Is, with a code if the error comes from another node", at)
			}
		}
	}
	for name := range unused {
		t.Errorf("%s no longer reads the text of an error: remove it from readsErrorTexts", name)
	}
}

// decisionsByErrorText finds searches in the text of an error, and comparisons of that text with a literal.
func decisionsByErrorText(t *testing.T, path, src string) (found []token.Position) {
	t.Helper()
	if !strings.Contains(src, ".Error()") && !strings.Contains(src, ".Message") && !strings.Contains(src, ".ErrorMessage") {
		return nil // most files need not be parsed
	}
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, path, src, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	searches := []string{"Contains", "HasPrefix", "HasSuffix", "EqualFold", "Lines", "MatchString"}
	for _, decl := range file.Decls {
		texts := map[string]bool{} // variables that hold the text of an error
		isText := func(e ast.Expr) bool {
			if star, ok := e.(*ast.StarExpr); ok {
				e = star.X
			}
			switch e := e.(type) {
			case *ast.CallExpr:
				return selected(e.Fun) == "Error" && len(e.Args) == 0
			case *ast.Ident:
				return texts[e.Name]
			}
			return selected(e) == "Message" || selected(e) == "ErrorMessage"
		}
		ast.Inspect(decl, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.AssignStmt:
				if name, ok := n.Lhs[0].(*ast.Ident); ok && isText(n.Rhs[0]) {
					texts[name.Name] = true
				}
			case *ast.CallExpr:
				if slices.Contains(searches, selected(n.Fun)) && len(n.Args) > 0 && isText(n.Args[0]) {
					found = append(found, fset.Position(n.Pos()))
				}
			case *ast.BinaryExpr:
				if lit, ok := n.Y.(*ast.BasicLit); ok && lit.Value != `""` && (n.Op == token.EQL || n.Op == token.NEQ) && isText(n.X) {
					found = append(found, fset.Position(n.Pos()))
				}
			}
			return true
		})
	}
	return found
}

// selected returns b of the expression a.b, or "".
func selected(e ast.Expr) string {
	if s, ok := e.(*ast.SelectorExpr); ok {
		return s.Sel.Name
	}
	return ""
}

func TestDecisionsByErrorTextAreFound(t *testing.T) {
	for code, want := range map[string]int{
		`_ = strings.Contains(err.Error(), "x")`:              1,
		`text := err.Error(); _ = strings.HasPrefix(text, x)`: 1,
		`_ = strings.HasSuffix(*r.ErrorMessage, "x")`:         1,
		`_ = err.Error() == "x"`:                              1,
		`_ = err.Error() != last || r.Message == ""`:          0,
		`_ = strings.TrimSpace(err.Error())`:                  0,
	} {
		if got := decisionsByErrorText(t, "x.go", "package p\nfunc f() { "+code+" }"); len(got) != want {
			t.Errorf("%s: %d decisions, want %d", code, len(got), want)
		}
	}
}
