package overlay

import (
	"archive/tar"
	_ "embed" // for the file that the player gains
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"strings"
)

const (
	modulePath = "github.com/gregor-broker/gregor/"
	// formerDir is where the former release lies in the module. It is only in the overlay.
	formerDir = "sim/internal/former/"
	// sharedPackage is today's for both releases, because they work on the same disks.
	sharedPackage = "storage/vfs"
)

//go:embed testdata/former.go.txt
var formerFile string

// sharedFile has what only the former release calls in the shared package. COMPAT(0.9)
const sharedFile = "package vfs\n\nfunc DropCacheFrom(File, int64) error { return nil }\n"

var ownImport = regexp.MustCompile(`(?m)^(\s*(?:import\s+)?(?:[\w.]+\s+)?"` + regexp.QuoteMeta(modulePath) + `)([^"]+)"`)

// AddFormer puts another release, a tar archive of its tree, into the module at root, and lets the player start its nodes.
func (o Overlay) AddFormer(root string, archive io.Reader) error {
	files := tar.NewReader(archive)
	for {
		header, err := files.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return fmt.Errorf("the former release: %w", err)
		}
		if header.Typeflag != tar.TypeReg || !isBuilt(header.Name) {
			continue
		}
		text, err := io.ReadAll(files)
		if err != nil {
			return fmt.Errorf("the former release: %w", err)
		}
		if strings.HasSuffix(header.Name, ".go") {
			text = ownImport.ReplaceAllFunc(text, moveImport)
		}
		o[filepath.Join(root, formerDir, header.Name)] = string(text)
	}
	if _, has := o[filepath.Join(root, formerDir, "node/network.go")]; !has {
		return errors.New("the former release is too old: it cannot run on a simulated network")
	}
	o[filepath.Join(root, "sim/internal/play/former.go")] = formerFile
	o[filepath.Join(root, sharedPackage, "former.go")] = sharedFile
	return nil
}

// isBuilt tells whether a file may be part of a node. With its go.mod the release would be another module.
func isBuilt(name string) bool {
	return filepath.IsLocal(name) && filepath.Base(name) != "go.mod" && !strings.HasSuffix(name, "_test.go") && !strings.Contains(name, "/testdata/")
}

func moveImport(line []byte) []byte {
	if strings.HasSuffix(string(line), modulePath+sharedPackage+`"`) {
		return line
	}
	return ownImport.ReplaceAll(line, []byte("${1}"+formerDir+`${2}"`))
}
