package markdown

import (
	"io/fs"
	"net/url"
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestEveryPageRendersAndEveryLinkLeadsSomewhere(t *testing.T) {
	pages := map[string]string{}
	err := fs.WalkDir(os.DirFS("../../docs"), ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, ".md") {
			return err
		}
		page, err := render(name)
		if page.Title == "" || !strings.HasPrefix(page.HTML, "<h1") || regexp.MustCompile(`<img|<script|language-mermaid| style="`).MatchString(page.HTML) {
			t.Errorf("%s has no title, or has what the console cannot show", name)
		}
		pages["/"+name] = page.HTML
		return err
	})
	if err != nil || !strings.Contains(pages["/doctor.md"], "<table>") {
		t.Fatal("no table was rendered:", err)
	}
	for name, html := range pages {
		for _, link := range regexp.MustCompile(`href="([^":]*)"`).FindAllStringSubmatch(html, -1) {
			to, err := (&url.URL{Path: name}).Parse(link[1])
			if err != nil || pages[to.Path] == "" || to.Fragment != "" && !strings.Contains(pages[to.Path], `id="`+to.Fragment+`"`) {
				t.Errorf("%s: the link %s leads nowhere", name, link[1])
			}
		}
	}
	for _, name := range []string{"../README.md", "embed.go", "reference", ""} {
		if _, err := render(name); err == nil {
			t.Errorf("%q is served", name)
		}
	}
}

func TestPagesAsText(t *testing.T) {
	for line := range strings.Lines(Index()) {
		name := strings.Fields(line)[0]
		if text, err := Text(name, "", 80); err != nil || !strings.HasPrefix(text, "# ") || strings.Contains(text, "|---|") {
			t.Errorf("%s: %v\n%s", name, err, text)
		}
	}
	text, err := Text("client-errors", "records", 1000)
	if err != nil || !strings.Contains(text, "    what to do: Raise both limits [gregor docs topics large-messages]") || strings.Count(text, "## ") != 1 {
		t.Errorf("%v:\n%s", err, text)
	}
	for page, want := range map[string]string{"doctor": "checks, ", "../README": "no page"} {
		if _, err := Text(page, "none", 80); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", page, err)
		}
	}
}
