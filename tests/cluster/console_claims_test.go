package cluster

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/net/html"
)

// pageClaim is what a page says in a cell, in a tile, as a state or in place of a list.
type pageClaim struct {
	// row and column say where. The row of a claim outside a table is empty.
	row, column string
}

const (
	emptyList = "(empty list)"
	pageState = "(state)"
)

func textIn(n *html.Node) string {
	var markup strings.Builder
	_ = html.Render(&markup, n) // a Builder does not fail
	return textOf(markup.String())
}

func hasClass(n *html.Node, class string) bool {
	for _, a := range n.Attr {
		if a.Key == "class" && strings.Contains(" "+a.Val+" ", " "+class+" ") {
			return true
		}
	}
	return false
}

func pageElements(n *html.Node, names ...string) (found []*html.Node) {
	for d := range n.Descendants() {
		for _, name := range names {
			if d.Type == html.ElementNode && d.Data == name {
				found = append(found, d)
			}
		}
	}
	return found
}

func claimsOf(t *testing.T, markup string) map[pageClaim]string {
	t.Helper()
	page, err := html.Parse(strings.NewReader(markup))
	if err != nil {
		t.Fatal(err)
	}
	claims := map[pageClaim]string{}
	for _, term := range pageElements(page, "dt") {
		claims[pageClaim{column: textIn(term)}] = textIn(pageElements(term.Parent, "dd")[0])
	}
	for _, table := range pageElements(page, "table") {
		addTable(claims, table)
		table.Parent.RemoveChild(table)
	}
	for i, n := range pageElements(page, "span", "strong", "p") {
		if hasClass(n, "status") {
			claims[pageClaim{strconv.Itoa(i), pageState}] = textIn(n)
		} else if hasClass(n, "empty") {
			claims[pageClaim{column: emptyList}] = textIn(n)
		}
	}
	return claims
}

// addTable names a row by its first cell, and by its partition or broker if it has such a column.
func addTable(claims map[pageClaim]string, table *html.Node) {
	rows := pageElements(table, "tr")
	titles := pageElements(rows[0], "th")
	for _, row := range rows[1:] {
		cells := pageElements(row, "th", "td")
		if hasClass(cells[0], "empty") {
			claims[pageClaim{textIn(rows[0]), emptyList}] = textIn(cells[0])
		}
		if len(cells) != len(titles) {
			continue
		}
		var name []string
		for i, cell := range cells {
			if title := textIn(titles[i]); i == 0 || title == "Partition" || title == "Broker" {
				name = append(name, title+" "+strings.TrimSuffix(strings.TrimPrefix(textIn(cell), "Broker "), " controller"))
			}
		}
		for i, cell := range cells[1:] {
			claims[pageClaim{strings.Join(name, ", "), textIn(titles[i+1])}] = textIn(cell)
		}
	}
}

var (
	reassuring  = regexp.MustCompile(`^(Up|Online|In sync|All is well|No problem was found|Every partition has all.*)$`)
	saysNothing = regexp.MustCompile(`^(0( \S+)?|none|–|)$`)
	saysAmount  = regexp.MustCompile(`^([\d,.]+)(.*)$`)
)

// saysDoubt says why a claim during an outage cannot be believed, or is empty. before is the same claim before the outage, if it was made.
// Nothing was deleted or consumed since, so whatever has become less is only missing.
func saysDoubt(at pageClaim, now, before string, existed bool) string {
	switch is, was := saysAmount.FindStringSubmatch(now), saysAmount.FindStringSubmatch(before); {
	case strings.Contains(strings.ToLower(now), "unknown"):
	case reassuring.MatchString(now):
		return "reassures"
	case at.column == emptyList && now != before:
		return "denies the rows that exist"
	case existed && saysNothing.MatchString(now) && !saysNothing.MatchString(before):
		return fmt.Sprintf("was %q", before)
	case is != nil && was != nil && is[2] == was[2] && valueOf(is[1]) < valueOf(was[1]):
		return fmt.Sprintf("was %q", before)
	}
	return ""
}

func valueOf(digits string) float64 {
	n, _ := strconv.ParseFloat(strings.ReplaceAll(digits, ",", ""), 64) // an address counts as 0
	return n
}
