package lint

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// wordingExceptions lists the exported names and released messages that keep a private word.
const wordingExceptions = "testdata/private_words.txt"

// privateNameWords are banned in names, in addition to testutil.PrivateWords. Most of them have a proper use in a sentence.
var privateNameWords = map[string]string{
	`(un)?settl(e|es|ed|ing)`: "what the code does, such as finish, apply or resolve",
	`(un)?survey(s|ed)?`:      "inspection, listing, recovery check",
	`hand(s|ed|ing)? on`:      "forward",
	`patient(ly)?`:            "retrying",
	`unanswered`:              "no response",
	`bur(y|ied|ying)`:         "write dead letters",
	`asleep|sleepers?`:        "standby shard, waiter",
	`strangers?`:              "unauthenticated",
	`glance|remade|likeness`:  "gather, rebuilt, comparison",
	`wish|conduct|welcome`:    "mode, policy",
	`questions?`:              "request, query",
	`news`:                    "changed, status",
	`dead letters?`:           "", // allowed, because a name has no hyphen
}

// A wordRule is a banned pattern with its replacement.
type wordRule struct {
	// anywhere also matches inside a word. It is much faster than wholeWords, and rules most texts out.
	anywhere, wholeWords *regexp.Regexp
	better               string
}

// wordRules compiles tables of patterns. A later table overrides an earlier one, and an empty replacement allows the pattern.
func wordRules(tables ...map[string]string) (rules []wordRule) {
	all := map[string]string{}
	for _, table := range tables {
		maps.Copy(all, table)
	}
	for _, pattern := range slices.Sorted(maps.Keys(all)) {
		if all[pattern] != "" {
			rules = append(rules, wordRule{regexp.MustCompile(pattern), regexp.MustCompile(`\b(` + pattern + `)\b`), all[pattern]})
		}
	}
	return rules
}

// wordingCheck finds private words in the declared names and in the messages of Go files.
type wordingCheck struct {
	nameRules, messageRules []wordRule
	// exceptions are by package: an exported name, or a part of a message. used has "package exception" for each that has matched.
	exceptions map[string][]string
	used       map[string]bool
	// advice caches the result for each name, because most names occur many times.
	advice map[string]string
}

var (
	wordOfName    = regexp.MustCompile(`[A-Z]?[a-z]+`)
	nameInMessage = regexp.MustCompile(`--[\w.-]+|\w+(\.\w+)+`) // flags, settings and pages
)

func newWordingCheck(exceptions []string) *wordingCheck {
	c := &wordingCheck{
		nameRules: wordRules(testutil.PrivateWords, privateNameWords), messageRules: wordRules(testutil.PrivateWords),
		exceptions: map[string][]string{}, used: map[string]bool{}, advice: map[string]string{},
	}
	for _, line := range exceptions {
		if pkg, text, ok := strings.Cut(line, " "); ok && pkg != "#" {
			c.exceptions[pkg] = append(c.exceptions[pkg], text)
		}
	}
	return c
}

// adviceOn says what to write instead of the first private word of a text, or returns "".
func adviceOn(text string, rules []wordRule) string {
	text = strings.ToLower(text)
	for _, rule := range rules {
		if !rule.anywhere.MatchString(text) {
			continue
		}
		if word := rule.wholeWords.FindString(text); word != "" {
			return fmt.Sprintf("instead of %q write %s", word, rule.better)
		}
	}
	return ""
}

func (c *wordingCheck) checkName(pkg, name string) string {
	advice, known := c.advice[name]
	if !known {
		advice = adviceOn(strings.Join(wordOfName.FindAllString(name, -1), " "), c.nameRules)
		c.advice[name] = advice
	}
	if advice == "" {
		return ""
	}
	if token.IsExported(name) && slices.Contains(c.exceptions[pkg], name) {
		c.used[pkg+" "+name] = true
		return ""
	}
	return advice
}

// checkMessage takes every string with a space for a message, because many functions log a text or make an error of it.
func (c *wordingCheck) checkMessage(pkg, text string) string {
	if !strings.Contains(text, " ") {
		return ""
	}
	for _, part := range c.exceptions[pkg] {
		if strings.Contains(part, " ") && strings.Contains(text, part) {
			c.used[pkg+" "+part] = true
			text = strings.ReplaceAll(text, part, "#")
		}
	}
	return adviceOn(nameInMessage.ReplaceAllString(text, "#"), c.messageRules)
}

// checkFile returns the problems of a file, whose name is relative to the top of the module.
func (c *wordingCheck) checkFile(t *testing.T, name string, src []byte) (problems []string) {
	t.Helper()
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, name, src, parser.SkipObjectResolution|parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	if ast.IsGenerated(file) {
		return nil
	}
	pkg := path.Dir(name)
	report := func(at token.Pos, what, advice string) {
		if advice != "" {
			problems = append(problems, fmt.Sprintf("%s: %s: %s", fset.Position(at), what, advice))
		}
	}
	report(file.Package, "the file's name", c.checkName(pkg, path.Base(name)))
	ast.Inspect(file, func(n ast.Node) bool {
		for _, id := range declaredBy(n) {
			report(id.Pos(), id.Name, c.checkName(pkg, id.Name))
		}
		if literal, ok := n.(*ast.BasicLit); ok && literal.Kind == token.STRING {
			text, _ := strconv.Unquote(literal.Value) // the parser has checked it
			report(literal.Pos(), literal.Value, c.checkMessage(pkg, text))
		}
		return true
	})
	return problems
}

// obsolete returns the exceptions that no checked file has needed.
func (c *wordingCheck) obsolete() (lines []string) {
	for pkg, texts := range c.exceptions {
		for _, text := range texts {
			if !c.used[pkg+" "+text] {
				lines = append(lines, pkg+" "+text)
			}
		}
	}
	slices.Sort(lines)
	return lines
}

// declaredBy returns the names that a node declares.
func declaredBy(n ast.Node) (names []*ast.Ident) {
	var defined []ast.Expr
	switch n := n.(type) {
	case *ast.FuncDecl:
		return []*ast.Ident{n.Name}
	case *ast.TypeSpec:
		return []*ast.Ident{n.Name}
	case *ast.ValueSpec:
		return n.Names
	case *ast.Field:
		return n.Names
	case *ast.AssignStmt:
		if n.Tok == token.DEFINE {
			defined = n.Lhs
		}
	case *ast.RangeStmt:
		if n.Tok == token.DEFINE {
			defined = []ast.Expr{n.Key, n.Value}
		}
	}
	for _, e := range defined {
		if id, ok := e.(*ast.Ident); ok {
			names = append(names, id)
		}
	}
	return names
}

// TestCodeUsesKafkasTerms fails on private words in the names and messages of the product, for all operating systems.
func TestCodeUsesKafkasTerms(t *testing.T) {
	exceptions, err := os.ReadFile(wordingExceptions)
	if err != nil {
		t.Fatal(err)
	}
	c := newWordingCheck(strings.Split(string(exceptions), "\n"))
	for _, p := range listPackages(t) {
		if unbound(p.rel()) || strings.HasSuffix(p.rel(), "/storetest") {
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
			src, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, problem := range c.checkFile(t, p.rel()+"/"+filepath.Base(file), src) {
				t.Error(problem)
			}
		}
	}
	for _, line := range c.obsolete() {
		t.Errorf("the exception %q is obsolete: remove it from internal/lint/%s", line, wordingExceptions)
	}
}

func TestPrivateWordsInCodeAreFound(t *testing.T) {
	exceptions := []string{"# a comment", "p Trouble", "p trouble", "p does not answer", "q Answer"}
	for code, want := range map[string]string{
		`func refuseAll() {}`:                       `refuseAll: instead of "refuse" write reject`,
		`type T struct{ maxHTTPAnswer int }`:        `instead of "answer" write response`,
		`func f(patience int) {}`:                   `instead of "patience" write timeout`,
		`func f() { for _, lane := range x {} }`:    `instead of "lane"`,
		`func f() { handedOn := 1 }`:                `instead of "handed on" write forward`,
		`var e = errors.New("the leader refused")`:  `instead of "refused" write reject`,
		`func f() { log.Msg("Nobody is there") }`:   `instead of "nobody"`,
		`var s = "it does not answer, and refuses"`: `instead of "refuses"`,
		`func Answer() {}`:                          `instead of "answer"`,  // excepted only in another package
		`var trouble error`:                         `instead of "trouble"`, // a private name can change

		`type Trouble string; var s = "the source does not answer"`:                     "",
		`func writeDeadLetters(planes int) { x.Answer("refused", "raise --patience") }`: "",
	} {
		got := newWordingCheck(exceptions).checkFile(t, "p/x.go", []byte("package p\n"+code))
		if want == "" && len(got) > 0 || want != "" && (len(got) != 1 || !strings.Contains(got[0], want)) {
			t.Errorf("%s: got %q, want %q", code, got, want)
		}
	}

	c := newWordingCheck(exceptions)
	if got := c.checkFile(t, "p/shadow_copier.go", []byte("package p\ntype Trouble string")); len(got) != 1 {
		t.Errorf("got %q, want a problem with the file's name", got)
	}
	if got, want := c.obsolete(), []string{"p does not answer", "p trouble", "q Answer"}; !slices.Equal(got, want) {
		t.Errorf("the obsolete exceptions are %q, want %q", got, want)
	}
}
