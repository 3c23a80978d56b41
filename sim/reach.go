package main

import (
	"cmp"
	"context"
	_ "embed" // for the reasons
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const modulePath = "github.com/gregor-broker/gregor/"

var (
	// measuredTrees are the directories whose statements -reach counts.
	measuredTrees = []string{"coordinator", "metadata", "replication", "storage"}
	// notRun matches their packages that are no part of a simulated node: etcd and its backups, generators, and test suites.
	notRun = regexp.MustCompile(`^metadata/(etcd|backup|storetest)|/internal/gen$`)

	//go:embed unreached.tsv
	reasonTable string
)

// measuredPackages lists the packages of measuredTrees, by their paths in the module.
func measuredPackages(ctx context.Context) (measured, leftOut []string, err error) {
	args := []string{"list", "-find"}
	for _, tree := range measuredTrees {
		args = append(args, modulePath+tree+"/...")
	}
	out, err := exec.CommandContext(ctx, "go", args...).Output()
	if err != nil {
		return nil, nil, fmt.Errorf("go list: %w", err)
	}
	for name := range strings.FieldsSeq(string(out)) {
		if name = strings.TrimPrefix(name, modulePath); notRun.MatchString(name) {
			leftOut = append(leftOut, name)
		} else {
			measured = append(measured, name)
		}
	}
	return measured, leftOut, nil
}

// coverFlags make the go command count the statements of the measured packages.
func coverFlags(ctx context.Context) ([]string, error) {
	measured, _, err := measuredPackages(ctx)
	// A program writes its counters only if its main package is counted too.
	return []string{"-cover", "-covermode=set", "-coverpkg=./sim/internal/play,./" + strings.Join(measured, ",./")}, err
}

// block is a run of statements without a branch.
type block struct {
	file             string
	line, statements int
	reached          bool
}

var profileLine = regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(modulePath) + `(.+):(\d+)\.\S+ (\d+) (\d+)$`)

// parseProfile reads the blocks of measuredTrees from a coverage profile.
func parseProfile(profile string) (blocks []block) {
	for _, match := range profileLine.FindAllStringSubmatch(profile, -1) {
		line, _ := strconv.Atoi(match[2]) // the expression admits only digits
		statements, _ := strconv.Atoi(match[3])
		if statements > 0 && slices.Contains(measuredTrees, treeOf(match[1])) {
			blocks = append(blocks, block{match[1], line, statements, match[4] != "0"})
		}
	}
	slices.SortStableFunc(blocks, func(a, b block) int { return cmp.Or(cmp.Compare(a.file, b.file), a.line-b.line) })
	return blocks
}

func treeOf(file string) string {
	tree, _, _ := strings.Cut(file, "/")
	return tree
}

// printReach prints what the seeds have reached that left their counters in a directory.
func printReach(ctx context.Context, counters string) error {
	env, err := readGoEnv(ctx)
	if err != nil {
		return err
	}
	name := filepath.Join(counters, "profile")
	if out, err := exec.CommandContext(ctx, "go", "tool", "covdata", "textfmt", "-i", counters, "-o", name).CombinedOutput(); err != nil {
		return fmt.Errorf("go tool covdata: %w: %s", err, out)
	}
	profile, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	_, leftOut, err := measuredPackages(ctx)
	if err != nil {
		return err
	}
	blocks := parseProfile(string(profile))
	if err := printUnreached(os.Stdout, filepath.Dir(env.GOMOD), blocks, parseReasons(reasonTable)); err != nil {
		return err
	}
	printShares(os.Stdout, blocks)
	fmt.Fprintln(os.Stdout, "left out, because a simulated node does not run them:", strings.Join(leftOut, ", "))
	return nil
}

// printShares prints the share of statements that were reached, for each package, each tree, and all together.
func printShares(w io.Writer, blocks []block) {
	reached, all := map[string]int{}, map[string]int{}
	for _, b := range blocks {
		for _, name := range []string{path.Dir(b.file), treeOf(b.file) + "/...", "total"} {
			if all[name] += b.statements; b.reached {
				reached[name] += b.statements
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		fmt.Fprintf(w, "%5.1f %% %6d of %5d statements  %s\n", 100*float64(reached[name])/float64(all[name]), reached[name], all[name], name)
	}
}

// reason says why seeds leave branches of some functions out. The patterns are those of [path.Match].
type reason struct{ files, functions, why string }

func parseReasons(table string) (reasons []reason) {
	for line := range strings.Lines(table) {
		if fields := strings.Split(strings.TrimSpace(line), "\t"); len(fields) == 3 && !strings.HasPrefix(line, "#") {
			for functions := range strings.FieldsSeq(fields[1]) {
				reasons = append(reasons, reason{fields[0], functions, fields[2]})
			}
		}
	}
	return reasons
}

func (r reason) covers(file, function string) bool {
	inFile, _ := path.Match(r.files, file) // a malformed pattern matches nothing, and is printed as unused
	inFunction, _ := path.Match(r.functions, function)
	return inFile && inFunction
}

// printUnreached prints one line for each function with branches that no seed took, and then the reasons that explain nothing.
func printUnreached(w io.Writer, root string, blocks []block, reasons []reason) error {
	unused := slices.Clone(reasons)
	missed := map[string][]block{}
	for _, b := range blocks {
		if !b.reached {
			missed[b.file] = append(missed[b.file], b)
		}
	}
	for _, file := range slices.Sorted(maps.Keys(missed)) {
		positions := token.NewFileSet()
		tree, err := parser.ParseFile(positions, filepath.Join(root, file), nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for _, decl := range tree.Decls {
			var lines []string
			statements, name := 0, declarationName(decl)
			for _, b := range missed[file] {
				if b.line >= positions.Position(decl.Pos()).Line && b.line <= positions.Position(decl.End()).Line {
					lines, statements = append(lines, strconv.Itoa(b.line)), statements+b.statements
				}
			}
			if statements == 0 {
				continue
			}
			fmt.Fprintf(w, "%s:%s %s (%d)", file, strings.Join(slices.Compact(lines), ","), name, statements)
			explains := func(r reason) bool { return r.covers(file, name) }
			if i := slices.IndexFunc(reasons, explains); i >= 0 {
				fmt.Fprint(w, ": ", reasons[i].why)
			}
			fmt.Fprintln(w)
			unused = slices.DeleteFunc(unused, explains)
		}
	}
	for _, r := range unused {
		fmt.Fprintf(w, "unused row of unreached.tsv: %s %s\n", r.files, r.functions)
	}
	return nil
}

// declarationName is the name of a function or method, without its receiver.
func declarationName(decl ast.Decl) string {
	if f, ok := decl.(*ast.FuncDecl); ok {
		return f.Name.Name
	}
	return "var"
}
