// Package manual connects the console with the manual. Only the gregor binary links the pages and their renderer, so that they stay
// out of programs that embed a broker.
package manual

import "io/fs"

// Sources has the Markdown files, if the package docs is linked.
var Sources fs.FS

// Root is the console's address of the directory docs.
const Root = "/ui/docs/"

// Page is a rendered page.
type Page struct{ Title, HTML string }

// Render returns a page by its path below docs, such as "emergencies/memory.md". It is nil unless an init function has set it.
var Render func(name string) (Page, error)
