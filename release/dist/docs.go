package main

import (
	"bytes"
	"errors"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// besideTheManual keep their paths, so that the manual's links and commands find them.
var besideTheManual = []string{
	"README.md", "CHANGELOG.md", "SECURITY.md", "charts/gregor/values.yaml",
	"docker-compose.yml", "release/docker-compose.single.yml", "release/docker-compose.secured.yml",
	"release/monitoring/alerts.yaml", "release/monitoring/grafana.json",
}

// writeDocs fills the documentation directory of a package or an image.
func writeDocs(dir, version string) error {
	files, err := manual(version)
	if err != nil {
		return err
	}
	for _, e := range files {
		file := filepath.Join(dir, e.name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, e.data, 0o644)); err != nil {
			return err
		}
	}
	return writeLicenses(dir)
}

// packDocs serves those who install a binary or the chart.
func packDocs(out, dir string) error {
	files, err := readEntries(dir, "*")
	if err != nil {
		return err
	}
	return writeTgz(filepath.Join(out, "gregor-docs.tar.gz"), below("gregor-docs", files))
}

// manual returns the pages and the files beside them, changed so that they work without a clone.
func manual(version string) ([]entry, error) {
	var files []entry
	for _, dir := range []string{"docs", "changelog"} {
		pages, err := readEntries(dir, "*")
		if err != nil {
			return nil, err
		}
		files = append(files, below(dir, pages)...)
	}
	for _, name := range besideTheManual {
		data, err := os.ReadFile(name)
		if err != nil {
			return nil, err
		}
		files = append(files, entry{name: name, data: data})
	}
	for i, e := range files {
		switch path.Ext(e.name) {
		case ".md":
			files[i].data = linkToRepository(e, files, version)
		case ".yml":
			files[i].data = bytes.ReplaceAll(e.data, []byte(" build: .\n"), []byte(" image: gregor\n"))
		}
	}
	return files, nil
}

var relativeLink = regexp.MustCompile(`\]\(([\w./-]+)([#)])`)

// linkToRepository returns a page whose links lead to the repository wherever their targets are not installed.
func linkToRepository(page entry, installed []entry, version string) []byte {
	ref := "HEAD"
	if released.MatchString(version) && !strings.Contains(version, "-dev") {
		ref = "v" + strings.TrimPrefix(version, "v")
	}
	return relativeLink.ReplaceAllFunc(page.data, func(link []byte) []byte {
		m := relativeLink.FindSubmatch(link)
		target := path.Join(path.Dir(page.name), string(m[1]))
		if slices.ContainsFunc(installed, func(e entry) bool { return strings.HasPrefix(e.name+"/", target+"/") }) {
			return link
		}
		view := "/blob/"
		if ext := path.Ext(target); ext == ".svg" || ext == ".png" {
			view = "/raw/"
		}
		return []byte("](" + homepage + view + ref + "/" + target + string(m[2]))
	})
}
