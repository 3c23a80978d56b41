package transfer

import "github.com/gregor-broker/gregor/internal/text"

// List has as many names as fit a line of a report.
func List(names []string) string { return text.List(names, 20) }
