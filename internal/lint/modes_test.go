package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// TestNothingIsCreatedForOtherUsers searches the packages of the command, for all operating systems, for modes that admit other users.
func TestNothingIsCreatedForOtherUsers(t *testing.T) {
	testutil.OnlyInFull(t, "reads all code of the module")
	linked := strings.Fields(string(goOutput(t, "list", "-deps", "./cmd/gregor", "./brokertest")))
	for _, p := range listPackages(t) {
		if !slices.Contains(linked, p.ImportPath) || p.rel() == "internal/filemode" {
			continue
		}
		files, err := filepath.Glob(filepath.Join(p.Dir, "*.go"))
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			if strings.HasSuffix(file, "_test.go") {
				continue
			}
			for _, at := range openModes(t, file, nil) {
				t.Errorf("%s: other users could get access: take the mode from internal/filemode", at)
			}
		}
	}
}

// openModes returns the positions of octal literals with permissions for others, of ModePerm, and of the calls that imply such a mode.
func openModes(t *testing.T, path string, src any) (positions []token.Position) {
	t.Helper()
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, path, src, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	ast.Inspect(file, func(n ast.Node) bool {
		open := false
		switch n := n.(type) {
		case *ast.BasicLit:
			mode, err := strconv.ParseUint(strings.TrimPrefix(n.Value, "0o"), 8, 32)
			open = n.Kind == token.INT && strings.HasPrefix(n.Value, "0") && err == nil && mode&0o400 != 0 && mode&0o007 != 0
		case *ast.SelectorExpr:
			x, ok := n.X.(*ast.Ident)
			open = ok && slices.Contains([]string{"os.Create", "os.CopyFS", "os.ModePerm", "fs.ModePerm"}, x.Name+"."+n.Sel.Name)
		}
		if open {
			positions = append(positions, fset.Position(n.Pos()))
		}
		return true
	})
	return positions
}

func TestOpenModesAreFound(t *testing.T) {
	for expression, want := range map[string]int{
		`os.Mkdir(d, 0o755)`: 1, `os.WriteFile(f, nil, 0644)`: 1, `os.Create(f)`: 1, `os.MkdirAll(d, os.ModePerm)`: 1,
		`os.Mkdir(d, 0o750)`: 0, `os.CreateTemp(d, "")`: 0, `mode & 0o077`: 0, `0x755 + 755`: 0,
	} {
		if got := openModes(t, "x.go", "package p\nvar _ = "+expression); len(got) != want {
			t.Errorf("%s: found %v, want %d", expression, got, want)
		}
	}
}
