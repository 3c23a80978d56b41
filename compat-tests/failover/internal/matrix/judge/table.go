package judge

import (
	"fmt"
	"strings"
)

// Legend explains a cell of the table.
const Legend = "A cell has gregor's result, then Kafka's: the longest pause in seconds, the lost (L) and repeated (D) records, the failed sends (E),\n" +
	"the fatal errors (F), the new partitions that were not read (P), the first records that were skipped (S), the records that came before\n" +
	"their delay had ended (T), and the live members that were evicted early (X). After a crash, R is the time until the partitions are read\n" +
	"again, and H is the healthy member's longest pause. A bold cell is clearly worse on gregor."

// Table returns the matrix in Markdown, with a row for each client. Either broker may lack cells.
func Table(conditions, clients []string, gregor, kafka []Cell, v Verdict) string {
	var table strings.Builder
	fmt.Fprintf(&table, "| client | %s |\n%s|\n", strings.Join(conditions, " | "), strings.Repeat("|---", 1+len(conditions)))
	brokers := []map[Place]Cell{byPlace(gregor), byPlace(kafka)}
	for _, client := range clients {
		table.WriteString("| " + client + " |")
		for _, condition := range conditions {
			place := Place{condition, client}
			var results []string
			for _, cells := range brokers {
				if c, ok := cells[place]; ok {
					results = append(results, c.String())
				}
			}
			text := strings.Join(results, " / ")
			if v.faulty[place] {
				text = "**" + text + "**"
			}
			table.WriteString(" " + text + " |")
		}
		table.WriteString("\n")
	}
	return table.String()
}

func (c Cell) String() string {
	text := fmt.Sprintf("%.0f", c.Pause.Seconds())
	if c.Exited {
		text = "exited"
	} else if c.Stuck {
		text = "stuck"
	}
	add := func(letter string, count int) {
		if count > 0 {
			text += fmt.Sprint(" ", letter, count)
		}
	}
	add("L", c.Lost)
	add("D", c.Repeated)
	add("E", c.Failed)
	add("F", c.Fatal)
	add("P", c.Unread)
	add("S", c.Skipped)
	add("T", c.Early)
	add("X", c.Evicted)
	if c.Crash != nil {
		text += fmt.Sprintf(" R%.1f H%.1f", c.Crash.ReadAgain.Seconds(), c.Crash.HealthyPause.Seconds())
	}
	return text
}
