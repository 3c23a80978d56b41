package lint

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	pageLink   = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	elsewhere  = regexp.MustCompile(`^[a-z]+:`)
	notInSlugs = regexp.MustCompile(`[^\p{L}\p{N}_\- ]`)
	codeSpan   = regexp.MustCompile("`[^`\n]*`")
)

// TestPagesLinkToWhatIsThere follows the links between the pages of the repository,
// to the heading.
func TestPagesLinkToWhatIsThere(t *testing.T) {
	top := root(t)
	pages := map[string]string{}
	for name := range strings.FieldsSeq(git(t, "ls-files", "--cached", "--others", "--exclude-standard", "*.md")) {
		// A page that was removed is listed until the removal is staged.
		if text, err := os.ReadFile(filepath.Join(top, name)); err == nil && !strings.Contains(name, "/testdata/") {
			pages[name] = withoutCode(string(text))
		}
	}
	for name, text := range pages {
		for _, broken := range brokenLinks(top, name, text, pages) {
			t.Errorf("%s: %s leads nowhere", name, broken)
		}
	}
}

func brokenLinks(top, name, text string, pages map[string]string) (broken []string) {
	for _, m := range pageLink.FindAllStringSubmatch(codeSpan.ReplaceAllString(text, ""), -1) {
		if elsewhere.MatchString(m[1]) {
			continue
		}
		path, heading, _ := strings.Cut(m[1], "#")
		target := name
		if path != "" {
			target = filepath.ToSlash(filepath.Join(filepath.Dir(name), path))
		}
		if _, err := os.Stat(filepath.Join(top, target)); err != nil || heading != "" && !hasHeading(pages[target], heading) {
			broken = append(broken, m[1])
		}
	}
	return broken
}

// hasHeading compares as GitHub makes anchors of headings.
func hasHeading(text, anchor string) bool {
	for line := range strings.SplitSeq(text, "\n") {
		title, ok := strings.CutPrefix(strings.TrimLeft(line, "#"), " ")
		if !ok || !strings.HasPrefix(line, "#") {
			continue
		}
		slug := notInSlugs.ReplaceAllString(strings.ToLower(strings.TrimSpace(title)), "")
		if strings.ReplaceAll(slug, " ", "-") == anchor {
			return true
		}
	}
	return false
}

// withoutCode leaves out what stands between fences: comments there look like headings.
func withoutCode(text string) string {
	var b strings.Builder
	code := false
	for line := range strings.Lines(text) {
		if strings.HasPrefix(strings.TrimSpace(line), "```") {
			code = !code
		} else if !code {
			b.WriteString(line)
		}
	}
	return b.String()
}

func TestBrokenLinksAreFound(t *testing.T) {
	text := withoutCode("# One `two`: three\n```sh\n# code\n```\n[a](#one-two-three) [b](#code) [c](missing.md) [d](https://example.com) `[e](f)`\n")
	got := brokenLinks(t.TempDir(), "", text, map[string]string{"": text})
	if strings.Join(got, " ") != "#code missing.md" {
		t.Errorf("got %q", got)
	}
}

var indexItem = regexp.MustCompile(`(?m)^- \[[^]]+\]\(([^)#]+)\)`)

// listedPages returns the pages in the lists of an index, whose links are relative to dir.
func listedPages(index, dir string) (names []string) {
	for _, item := range indexItem.FindAllStringSubmatch(index, -1) {
		names = append(names, filepath.ToSlash(filepath.Join(dir, item[1])))
	}
	return names
}

// TestIndexListsEveryPage wants each page of the manual once in docs/README.md or in the index of an area. Every page is then two
// clicks away, and in the site's navigation.
func TestIndexListsEveryPage(t *testing.T) {
	pages := manual(t)
	listed := listedPages(pages["README.md"], ".")
	_, areas, _ := strings.Cut(pages["README.md"], "\n## Areas\n")
	for _, area := range listedPages(areas, ".") {
		listed = append(listed, listedPages(pages[area], filepath.Dir(area))...)
	}
	times := map[string]int{}
	for _, name := range listed {
		times[name]++
	}
	for name := range pages {
		want := 1
		if name == "README.md" {
			want = 0
		}
		if times[name] != want {
			t.Errorf("docs/README.md and the indexes of its areas have %d lines \"- [Title](PAGE)\" for %s, want %d", times[name], name, want)
		}
	}
}

// TestCodeNamesPagesThatExist follows the paths into the manual and the design that messages, alerts, comments and code spans have.
func TestCodeNamesPagesThatExist(t *testing.T) {
	for _, dir := range []string{"docs", "design"} {
		out := git(t, "grep", "--untracked", "-IF", dir+"/") // git is slow with a pattern
		path := regexp.MustCompile(dir + `/([a-z/-]+\.md(#[a-z0-9_-]+)?)`)
		pages := pagesBelow(t, dir)
		for line := range strings.Lines(out) {
			file, text, _ := strings.Cut(line, ":")
			for _, m := range path.FindAllStringSubmatch(text, -1) {
				if !inManual(pages, m[1]) {
					t.Errorf("%s: %s leads nowhere", file, m[0])
				}
			}
		}
	}
}

func inManual(pages map[string]string, link string) bool {
	name, anchor, _ := strings.Cut(link, "#")
	text, ok := pages[name]
	return ok && (anchor == "" || hasHeading(withoutCode(text), anchor))
}

// manual returns the text of each page, by its path below docs.
func manual(t *testing.T) map[string]string {
	t.Helper()
	return pagesBelow(t, "docs")
}

func pagesBelow(t *testing.T, dir string) map[string]string {
	t.Helper()
	docs, pages := os.DirFS(filepath.Join(root(t), dir)), map[string]string{}
	err := fs.WalkDir(docs, ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, ".md") {
			return err
		}
		text, err := fs.ReadFile(docs, name)
		pages[name] = string(text)
		return err
	})
	if err != nil || len(pages) == 0 {
		t.Fatalf("%d pages in %s, %v", len(pages), dir, err)
	}
	return pages
}
