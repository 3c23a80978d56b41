package lint

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// pictureRow matches the folder in a row of the picture. The first row of a layer begins with the layer's name.
var pictureRow = regexp.MustCompile(`(?m)^.{15} (\S+) `)

// foldersFromTheTop returns the top-level folders in the order of the first picture in ARCHITECTURE.md.
func foldersFromTheTop(t *testing.T) (folders []string) {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(root(t), "ARCHITECTURE.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(page), "```")
	picture, _, _ := strings.Cut(rest, "```")
	for _, row := range pictureRow.FindAllStringSubmatch(picture, -1) {
		if _, err := os.Stat(filepath.Join(root(t), row[1])); err != nil {
			t.Errorf("the picture in ARCHITECTURE.md has a row for a folder that does not exist: %v", err)
		}
		folders = append(folders, row[1])
	}
	return folders
}

func TestNoImportRunsUpwards(t *testing.T) {
	folders := foldersFromTheTop(t)
	rowInPicture := func(rel string) int {
		return slices.IndexFunc(folders, func(folder string) bool { return under(rel, folder) })
	}
	for _, p := range listPackages(t) {
		if p.onlyTests() || unbound(p.rel()) {
			continue
		}
		row := rowInPicture(p.rel())
		if row < 0 {
			t.Errorf("the picture in ARCHITECTURE.md lacks the top-level folder of %s", p.rel())
		}
		for _, imp := range p.Imports {
			if ours, ok := strings.CutPrefix(imp, module+"/"); ok && rowInPicture(ours) < row {
				t.Errorf("%s imports %s, which is not below it in the picture in ARCHITECTURE.md", p.rel(), ours)
			}
		}
	}
}
