package protobuf

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/schema/registry"
)

// TestLargeImportsKeepNoSyntaxTrees has a chain of imports that use what the linker otherwise takes from the tree.
func TestLargeImportsKeepNoSyntaxTrees(t *testing.T) {
	const files = 10
	var references []registry.Reference
	imported := ""
	for i := range files {
		text := fmt.Sprintf(`syntax = "proto2"; package p%d; %s import "google/protobuf/descriptor.proto"; /* %s */
			message Rule { optional int32 most = 1; repeated string names = 2; }
			extend google.protobuf.FieldOptions { optional Rule rule = %d; }
			message M {
				optional int32 n = 1 [default = 7, json_name = "N", (rule) = { most: 3 names: ["a", "b"] }, (undeclared) = { x: 1 }];
				map<string, Rule> rules = 2;
			}`, i, imported, strings.Repeat("x", 100<<10), 50000+i)
		name := fmt.Sprintf("f%d.proto", i)
		references = []registry.Reference{{Name: name, Source: &registry.Source{Text: text, References: references}}}
		imported = fmt.Sprintf("import public %q;", name)
	}
	text := `syntax = "proto3"; ` + imported + ` message Root { p0.M m = 1; }`
	named, err := registry.ByName(references, maxImports)
	if err != nil {
		t.Fatal(err)
	}
	w := &web{references: named, files: map[string]*node{}}
	if _, err := w.read(rootPath, text); err != nil {
		t.Fatal(err)
	}
	withTree := 0
	for path, n := range w.files {
		if n.parsed.AST() != nil && path != rootPath {
			withTree += len(named[path].Text)
		}
	}
	if withTree > maxTextWithTrees {
		t.Errorf("%d bytes of imports keep their trees", withTree)
	}
	s, err := Format{}.Parse(text, references)
	if err != nil {
		t.Fatal(err)
	}
	fields := s.(*schema).file.Messages().Get(0).Fields().Get(0).Message().Fields()
	if n := fields.Get(0); n.Default().Int() != 7 || n.JSONName() != "N" || !fields.Get(1).IsMap() {
		t.Errorf("default %v, JSON name %q, map %v", n.Default(), n.JSONName(), fields.Get(1).IsMap())
	}
}

// TestNestingOfMessages holds the manual's limit, which is protoc's.
func TestNestingOfMessages(t *testing.T) {
	for depth, allowed := range map[int]bool{31: true, 32: false} {
		_, err := Format{}.Parse(`syntax = "proto3"; `+strings.Repeat("message M { ", depth)+strings.Repeat("}", depth), nil)
		if (err == nil) != allowed {
			t.Errorf("%d levels: %v", depth, err)
		}
	}
}
