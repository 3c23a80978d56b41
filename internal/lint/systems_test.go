package lint

import (
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// TestOtherSystems checks that brokertest and the command would compile for the systems
// that other people develop on. It only looks at types, which costs seconds where a build
// for each system costs minutes.
func TestOtherSystems(t *testing.T) {
	testutil.OnlyInFull(t, "it checks the types of all dependencies twice")
	files := sources{set: token.NewFileSet(), parsed: map[string]*ast.File{}}
	for _, system := range []string{"windows/amd64", "darwin/arm64"} {
		t.Run(system, func(t *testing.T) {
			goos, goarch, _ := strings.Cut(system, "/")
			cmd := exec.Command("go", "list", "-deps", "-json=ImportPath,Dir,GoFiles,ImportMap", "./brokertest", "./cmd/gregor")
			cmd.Dir = root(t)
			cmd.Env = append(os.Environ(), "GOOS="+goos, "GOARCH="+goarch, "CGO_ENABLED=0")
			out, err := cmd.Output()
			if err != nil {
				t.Fatal(err)
			}
			c := &checker{files: files, sizes: types.SizesFor("gc", goarch), done: map[string]*types.Package{"unsafe": types.Unsafe}}
			for dec := json.NewDecoder(strings.NewReader(string(out))); dec.More(); {
				var p listed
				if err := dec.Decode(&p); err != nil {
					t.Fatal(err)
				}
				c.check(t, &p)
			}
			if len(c.done) < 100 {
				t.Fatalf("go list found only %d packages", len(c.done))
			}
		})
	}
}

type listed struct {
	ImportPath, Dir string
	GoFiles         []string
	ImportMap       map[string]string
}

// checker checks packages that come after those that they import.
type checker struct {
	files sources
	sizes types.Sizes
	done  map[string]*types.Package
}

func (c *checker) check(t *testing.T, p *listed) {
	if c.done[p.ImportPath] != nil {
		return
	}
	ours := under(p.ImportPath, module)
	var files []*ast.File
	for _, name := range p.GoFiles {
		files = append(files, c.files.parse(t, filepath.Join(p.Dir, name)))
	}
	conf := types.Config{
		Sizes: c.sizes, IgnoreFuncBodies: !ours, FakeImportC: true,
		Importer: importer(func(path string) (*types.Package, error) {
			if mapped := p.ImportMap[path]; mapped != "" {
				path = mapped
			}
			return c.done[path], nil
		}),
		Error: func(err error) {
			if ours {
				t.Error(err)
			}
		},
	}
	c.done[p.ImportPath], _ = conf.Check(p.ImportPath, c.files.set, files, nil) // Error has told
}

// sources are files that were parsed; most belong to every system.
type sources struct {
	set    *token.FileSet
	parsed map[string]*ast.File
}

func (s sources) parse(t *testing.T, name string) *ast.File {
	if s.parsed[name] == nil {
		f, err := parser.ParseFile(s.set, name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		s.parsed[name] = f
	}
	return s.parsed[name]
}

type importer func(path string) (*types.Package, error)

func (f importer) Import(path string) (*types.Package, error) { return f(path) }
