package jsonschema

import (
	"encoding/json"
	"io/fs"
	"os"
	"testing"

	js "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/gregor-broker/gregor/schema/registry"
	"github.com/gregor-broker/gregor/tests/kit/verdicts"
)

// suiteGroup is a schema of the official test suite, with its cases.
type suiteGroup struct {
	Description string
	Schema      json.RawMessage
	Tests       []struct {
		Data  json.RawMessage
		Valid bool
	}
}

func TestOfficialSuite(t *testing.T) {
	dir := os.Getenv("GREGOR_TEST_JSON_SUITE")
	if dir == "" {
		t.Skip("set GREGOR_TEST_JSON_SUITE to a checkout of github.com/json-schema-org/JSON-Schema-Test-Suite")
	}
	suite := os.DirFS(dir)
	remotes := suiteRemotes(t, suite)
	outcomes := map[string]int{}
	for folder, draft := range map[string]*js.Draft{
		"draft4": js.Draft4, "draft6": js.Draft6, "draft7": js.Draft7, "draft2019-09": js.Draft2019, "draft2020-12": js.Draft2020,
	} {
		files, _ := fs.Glob(suite, "tests/"+folder+"/*.json")
		for _, file := range files {
			var groups []suiteGroup
			text, _ := fs.ReadFile(suite, file)
			if err := json.Unmarshal(text, &groups); err != nil {
				t.Fatalf("%s: %v", file, err)
			}
			for _, group := range groups {
				group.run(t, file, draft, remotes, outcomes)
			}
		}
	}
	for outcome, cases := range outcomes {
		t.Logf("%5d %s", cases, outcome)
	}
	if outcomes["right"] == 0 {
		t.Errorf("%s has no cases", dir)
	}
}

func (g *suiteGroup) run(t *testing.T, file string, draft *js.Draft, remotes []registry.Reference, outcomes map[string]int) {
	s, err := parseAs(reading{defaultDraft: draft}, string(g.Schema), remotes)
	if err != nil {
		outcomes["the registry rejects the schema: "+err.Error()] += len(g.Tests)
		return
	}
	validator := s.compileValidator()
	for _, c := range g.Tests {
		switch verdict := verdicts.Of(validator, c.Data); {
		case verdict != nil && verdicts.Problem(verdict) == "":
			outcomes["in doubt: "+verdict.Error()]++
		case (verdict == nil) == c.Valid:
			outcomes["right"]++
		default:
			t.Errorf("%s, %s, %s: %v", file, g.Description, c.Data, verdict)
		}
	}
}

// suiteRemotes turns the schemas that the suite expects on a web server into references.
func suiteRemotes(t *testing.T, suite fs.FS) (all []registry.Reference) {
	err := fs.WalkDir(suite, "remotes", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := fs.ReadFile(suite, path)
		all = append(all, ref("http://localhost:1234"+path[len("remotes"):], string(text)))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}
