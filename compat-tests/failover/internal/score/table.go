package score

import (
	"fmt"
	"strings"
)

// Legend explains a cell of the table.
const Legend = "A cell has the longest pause in seconds, then the records that were lost (L), duplicated (D) and reordered (O),\n" +
	"the errors that reached the application (E), and the rebalances (R)."

// Table returns rows with the same clients as a table in Markdown.
func Table(rows []Row) string {
	if len(rows) == 0 {
		return ""
	}
	head := []string{"day", "broker"}
	for _, c := range rows[0].Cells {
		head = append(head, c.Name)
	}
	head = append(head, "new leader epochs")
	lines := []string{line(head), strings.Repeat("|---", len(head)) + "|"}
	for _, r := range rows {
		lines = append(lines, r.String())
	}
	return strings.Join(lines, "\n") + "\n"
}

func line(cells []string) string { return "| " + strings.Join(cells, " | ") + " |" }

func (r Row) String() string {
	cells := []string{r.Day, r.Broker}
	for _, c := range r.Cells {
		cells = append(cells, c.String())
	}
	return line(append(cells, fmt.Sprint(r.Epochs)))
}

func (c Cell) String() string {
	text := fmt.Sprintf("%.1f", c.Pause.Seconds())
	add := func(format string, count int) {
		if count > 0 {
			text += fmt.Sprintf(format, count)
		}
	}
	add(" **L%d**", c.Lost)
	add(" D%d", c.Duplicated)
	add(" O%d", c.Reordered)
	add(" E%d", c.Errors)
	add(" R%d", c.Rebalances)
	if c.Stuck {
		text += " stuck"
	}
	return text
}
