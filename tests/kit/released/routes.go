package released

import (
	"cmp"
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// RoutesInSource guesses the current routes from constants such as "GET /follow", or "GET" followed by a path. It returns them in the
// form of the list "routes", such as "http GET /follow".
func RoutesInSource(t testing.TB) (routes []string) {
	t.Helper()
	set, packages := token.NewFileSet(), map[string][]*ast.File{}
	for _, dir := range []string{"backup", "balancer", "broker/adminhttp", "console", "coordinator/txn/reconcile", "doctor", "link", "metrics", "node", "schema"} {
		err := filepath.WalkDir(filepath.Join(moduleRoot(t), dir), func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			file, err := parser.ParseFile(set, path, nil, 0)
			packages[filepath.Dir(path)] = append(packages[filepath.Dir(path)], file)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	route := regexp.MustCompile(`^(?:(GET|POST|PUT|PATCH|DELETE) /?([\w/{}$.-]*)|/(debug/[\w/]*))$`)
	for dir, files := range packages {
		port := "http "
		if strings.HasSuffix(filepath.ToSlash(dir), "/schema/rest") {
			port = "registry "
		}
		info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}}
		_, _ = (&types.Config{Error: func(error) {}}).Check(dir, set, files, info) // constants need no imports
		text := func(e ast.Expr) string {
			if v := info.Types[e].Value; v != nil && v.Kind() == constant.String {
				return constant.StringVal(v)
			}
			return "?"
		}
		for _, file := range files {
			for node := range ast.Preorder(file) {
				var guess string
				switch node := node.(type) {
				case *ast.BasicLit:
					guess = strings.Trim(node.Value, `"`)
				case *ast.CompositeLit:
					if len(node.Elts) > 1 {
						guess = text(node.Elts[0]) + " " + text(node.Elts[1])
					}
				}
				if m := route.FindStringSubmatch(guess); m != nil {
					routes = append(routes, port+cmp.Or(m[1], http.MethodGet)+" /"+strings.TrimSuffix(m[2]+m[3], "{$}"))
				}
			}
		}
	}
	return routes
}
