package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// TestPausesComeFromBackoff fails on a private copy of backoff.Sleep or of a doubling pause.
func TestPausesComeFromBackoff(t *testing.T) {
	testutil.OnlyInFull(t, "reads all code of the module")
	for _, p := range listPackages(t) {
		if unbound(p.rel()) || p.rel() == "internal/backoff" {
			continue
		}
		for _, name := range p.GoFiles {
			for _, problem := range privatePauses(t, filepath.Join(p.Dir, name), nil) {
				t.Error(problem)
			}
		}
	}
}

// privatePauses reads the file at path if src is nil.
func privatePauses(t *testing.T, path string, src any) (problems []string) {
	t.Helper()
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, path, src, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	report := func(n ast.Node, advice string) {
		problems = append(problems, fset.Position(n.Pos()).String()+": "+advice)
	}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.BlockStmt:
			for i, stmt := range n.List {
				if s, ok := stmt.(*ast.SelectStmt); ok && onlySleeps(s, n.List[:i]) {
					report(s, "use backoff.Sleep")
				}
			}
		case *ast.AssignStmt:
			if doublesPause(n) {
				report(n, "use backoff.Backoff")
			}
		case *ast.BinaryExpr:
			if n.Op == token.SHL && pauseName.MatchString(types.ExprString(n.X)) {
				report(n, "use backoff.Doubled")
			}
		}
		return true
	})
	return problems
}

var (
	pauseName   = regexp.MustCompile(`(?i)(pause|backoff|delay|wait)$`)
	contextDone = regexp.MustCompile(`^<-.*\.Done\(\)$`)
	timeAfter   = regexp.MustCompile(`^<-time\.After\(`)
	newTimer    = regexp.MustCompile(`^time\.NewTimer\(`)
)

// onlySleeps says whether a select waits for nothing but a context and a new timer. before are the earlier statements of its block.
func onlySleeps(s *ast.SelectStmt, before []ast.Stmt) bool {
	var cases []string
	for _, clause := range s.Body.List {
		if receive, ok := clause.(*ast.CommClause).Comm.(*ast.ExprStmt); ok {
			cases = append(cases, types.ExprString(receive.X))
		}
	}
	if len(s.Body.List) != 2 || !slices.ContainsFunc(cases, contextDone.MatchString) {
		return false
	}
	return slices.ContainsFunc(cases, timeAfter.MatchString) || slices.ContainsFunc(before, func(stmt ast.Stmt) bool {
		a, ok := stmt.(*ast.AssignStmt)
		return ok && newTimer.MatchString(types.ExprString(a.Rhs[0])) && slices.Contains(cases, "<-"+types.ExprString(a.Lhs[0])+".C")
	})
}

// doublesPause says whether a variable that is named like a pause is assigned a value that has twice its old value in it.
func doublesPause(a *ast.AssignStmt) (doubles bool) {
	for _, left := range a.Lhs {
		name := types.ExprString(left)
		if !pauseName.MatchString(name) {
			continue
		}
		if a.Tok == token.SHL_ASSIGN || a.Tok == token.MUL_ASSIGN && types.ExprString(a.Rhs[0]) == "2" {
			return true
		}
		ast.Inspect(a, func(n ast.Node) bool {
			if product, ok := n.(*ast.BinaryExpr); ok {
				text := types.ExprString(product)
				doubles = doubles || text == "2 * "+name || text == name+" * 2"
			}
			return true
		})
	}
	return doubles
}

func TestPrivatePausesAreFound(t *testing.T) {
	for body, want := range map[string]int{
		"select { case <-time.After(d): case <-ctx.Done(): }":                              1,
		"t := time.NewTimer(d); defer t.Stop(); select { case <-ctx.Done(): case <-t.C: }": 1,
		"for pause := first; ; pause = min(2*pause, last) {}":                              1,
		"again, u.pause = true, max(u.pause*2, first)":                                     1,
		"delay *= 2": 1,
		"return min(firstBackoff<<failures, last)":                                             1,
		"select { case <-time.After(d): case <-wake: case <-ctx.Done(): }":                     0,
		"t := time.NewTicker(d); select { case <-t.C: case <-ctx.Done(): }":                    0,
		"t := time.NewTimer(0); for { select { case <-t.C: case <-ctx.Done(): }; t.Reset(d) }": 0,
		"size *= 2; pause := 2 * time.Second":                                                  0,
	} {
		if got := privatePauses(t, "x.go", "package p\nfunc f() {\n"+body+"\n}"); len(got) != want {
			t.Errorf("%s: %q, want %d problems", body, got, want)
		}
	}
}
