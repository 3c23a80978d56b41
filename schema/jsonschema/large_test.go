package jsonschema

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func joined(n int, each func(i int) string) string {
	all := make([]string, n)
	for i := range all {
		all[i] = each(i)
	}
	return strings.Join(all, ",")
}

// classes is what Java's generator writes for classes that use each other. Only the last one has the leaf.
func classes(n, fields int, uses func(class, field int) int, leaf string) string {
	return `{"$ref":"#/definitions/c0","definitions":{` + joined(n, func(i int) string {
		members := joined(fields, func(j int) string {
			return fmt.Sprintf(`"p%d":{"oneOf":[{"type":"null"},{"$ref":"#/definitions/c%d"}]}`, j, uses(i, j))
		})
		return fmt.Sprintf(`"c%d":{"type":"object","additionalProperties":false,"properties":{%s}}`, i, members)
	}) + fmt.Sprintf(`,"c%d":{"type":"object","additionalProperties":false,"properties":{"v":{"type":%q}}}}}`, n, leaf)
}

func labelledValues(n int) string {
	return `{"type":"string","oneOf":[` + joined(n, func(i int) string { return fmt.Sprintf(`{"const":"v%d","title":"V"}`, i) }) + `]}`
}

func events(n int, kind string) string {
	return `{"oneOf":[` + joined(n, func(i int) string { return fmt.Sprintf(`{"$ref":"#/definitions/e%d"}`, i) }) + `],"definitions":{` + joined(n, func(i int) string {
		return fmt.Sprintf(`"e%d":{"type":"object","properties":{"kind":{"const":"e%[1]d"},"at":{"type":%q},"id%[1]d":{"type":"string"}},"required":["kind"]}`, i, kind)
	}) + `}}`
}

func longList(leaf string) string {
	return `{"anyOf":[{"type":"` + leaf + `"},{"enum":[` + joined(20_000, func(i int) string { return fmt.Sprintf(`"v%d"`, i) }) + `],"allOf":[` + labelledValues(100) + `]}]}`
}

func nestedAlternatives(leaf string) string {
	times := func(text string) string { return joined(500, func(int) string { return text }) }
	return `{"properties":{"v":{"type":"` + leaf + `"},` + joined(500, func(i int) string { return fmt.Sprintf(`"p%d":{"$ref":"#/definitions/a"}`, i) }) +
		`},"definitions":{"a":{"anyOf":[` + times(`{"$ref":"#/definitions/b"}`) + `]},"b":{"anyOf":[` + times(`{"type":"string"}`) + `]}}}`
}

// TestLargeSchemasCanGrow has pairs of which the second allows more than the first.
func TestLargeSchemasCanGrow(t *testing.T) {
	testutil.OnlyInFull(t, "computes with large data")
	chain := func(class, _ int) int { return class + 1 }
	web := func(class, field int) int { return (class*7 + field*13 + 1) % 61 }
	plainChain := func(leaf string) string {
		return strings.NewReplacer(`{"oneOf":[{"type":"null"},`, "", `"}]}`, `"}`).Replace(classes(60, 2, chain, leaf))
	}
	for name, pair := range map[string][2]string{
		"types that are used twice":    {plainChain("integer"), plainChain("number")},
		"optional ones":                {classes(60, 2, chain, "integer"), classes(60, 2, chain, "number")},
		"classes that use each other":  {classes(60, 4, web, "integer"), classes(60, 4, web, "number")},
		"values with labels":           {labelledValues(250), labelledValues(251)},
		"one more event":               {events(150, "integer"), events(151, "integer")},
		"all events widened":           {events(100, "integer"), events(100, "number")},
		"a long list of values":        {longList("integer"), longList("number")},
		"alternatives of alternatives": {nestedAlternatives("integer"), nestedAlternatives("number")},
	} {
		t.Run(name, func(t *testing.T) {
			narrow, wide := parseText(t, pair[0]), parseText(t, pair[1])
			if reasons := wide.Incompatible(narrow); len(reasons) > 0 {
				t.Errorf("not compatible: %.300q", reasons[0])
			}
			if reasons := narrow.Incompatible(wide); len(reasons) == 0 || strings.Contains(reasons[0], "too many") {
				t.Errorf("the way back has the reasons %q", reasons)
			}
		})
	}
}

// Each value of the shortest list is looked up in all others.
func TestEachListOfValuesCounts(t *testing.T) {
	const lists, values = 20, 640
	enum := `{"enum":[` + joined(values, strconv.Itoa) + `]}`
	s := parseText(t, `{"allOf":[`+joined(lists, func(int) string { return enum })+`]}`)
	if steps, least := (written{kinds: anything}).and(s.root).size(), (lists-1)*values/lookUpsPerStep; steps < least {
		t.Errorf("a look at the writer's values counts as %d steps, want %d or more", steps, least)
	}
}
