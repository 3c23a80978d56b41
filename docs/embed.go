// Package docs links the pages of the manual into the gregor binary, for the console. It exports nothing, and is outside of an
// internal directory only because go:embed reaches no parent directory.
package docs

import (
	"embed"

	"github.com/gregor-broker/gregor/internal/manual"
)

//go:embed *.md */*.md
var pages embed.FS

func init() { manual.Sources = pages }
