package console

import (
	"encoding/json"
	"strings"
)

// diffLine is a line that was added ("+"), removed ("-") or kept (" ").
type diffLine struct{ Sign, Text string }

// comparedLines has everything in which two versions can differ.
func (s schemaVersion) comparedLines() []string {
	text := strings.TrimSpace(s.Text()) + "\n" + s.referenceLines() + s.Contract()
	return strings.Split(strings.TrimSpace(text), "\n")
}

// Contract is the metadata and the rules as people read them, or empty if there are none.
func (s schemaVersion) Contract() string {
	if s.Metadata == nil && s.RuleSet == nil {
		return ""
	}
	var text strings.Builder
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false) // Rules are full of > and &&, and the page escapes them itself.
	e.SetIndent("", "  ")
	_ = e.Encode(map[string]any{"metadata": s.Metadata, "ruleSet": s.RuleSet}) // it came out of JSON
	return strings.TrimSpace(text.String())
}

// diff keeps the longest common sequence of lines. If the part that differs is too long for that, it is
// shown as removed and added as a whole.
func diff(before, after []string) (lines []diffLine) {
	take := func(sign string, from *[]string) {
		lines, *from = append(lines, diffLine{sign, (*from)[0]}), (*from)[1:]
	}
	for len(before) > 0 && len(after) > 0 && before[0] == after[0] {
		take(" ", &before)
		after = after[1:]
	}
	tail := 0
	for tail < min(len(before), len(after)) && before[len(before)-1-tail] == after[len(after)-1-tail] {
		tail++
	}
	common := commonLines(before[:len(before)-tail], after[:len(after)-tail])
	for len(before)+len(after) > 0 {
		switch i, j := len(before)-tail, len(after)-tail; {
		case (i > 0) == (j > 0) && before[0] == after[0]:
			take(" ", &before)
			after = after[1:]
		case j == 0, i > 0 && (common == nil || common[i-1][j] >= common[i][j-1]):
			take("-", &before)
		default:
			take("+", &after)
		}
	}
	return lines
}

// commonLines has at [i][j] how many lines the last i of a and the last j of b share.
func commonLines(a, b []string) [][]uint16 {
	const mostCells = 4 << 20
	if len(a)+1 > mostCells/(len(b)+1) {
		return nil
	}
	common := make([][]uint16, len(a)+1)
	for i := range common {
		common[i] = make([]uint16, len(b)+1)
		for j := 1; i > 0 && j <= len(b); j++ {
			if common[i][j] = max(common[i-1][j], common[i][j-1]); a[len(a)-i] == b[len(b)-j] {
				common[i][j] = common[i-1][j-1] + 1
			}
		}
	}
	return common
}
