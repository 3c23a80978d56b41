package kafka

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// column is at least as wide as width. A verbose one is shown only with --verbose.
type column struct {
	title   string
	width   int
	verbose bool
}

func plainColumn(title string, width int) column { return column{title, width, false} }

func verboseColumn(title string, width int) column { return column{title, width, true} }

// grid is a table in the form of the tools for share groups and Streams groups.
type grid struct {
	columns []column
	rows    [][]string
}

func newGrid(cs ...column) *grid {
	var head []string
	for _, c := range cs {
		head = append(head, c.title)
	}
	return &grid{cs, [][]string{head}}
}

func cells(values ...any) (row []string) {
	for _, v := range values {
		row = append(row, fmt.Sprint(v))
	}
	return row
}

// add appends a row with a value for every column. Columns grow, except those of width 0.
func (g *grid) add(values ...any) {
	row := cells(values...)
	for i, cell := range row {
		if c := &g.columns[i]; c.width > 0 {
			c.width = max(c.width, utf8.RuneCountInString(cell))
		}
	}
	g.rows = append(g.rows, row)
}

func (g *grid) print(c *call) {
	for _, row := range g.rows {
		var shown []string
		for i, cell := range row {
			if !g.columns[i].verbose || c.has("verbose") {
				shown = append(shown, fmt.Sprintf("%-*s", g.columns[i].width, cell))
			}
		}
		fmt.Fprintln(c.Out, strings.Join(shown, " "))
	}
}

// printApart prints an empty line first.
func (g *grid) printApart(c *call) {
	fmt.Fprintln(c.Out)
	g.print(c)
}
