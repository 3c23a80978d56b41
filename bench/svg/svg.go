// Package svg draws the elements that the benchmark's plots share.
package svg

import (
	"fmt"
	"html"
	"strings"
)

// Ink is the color of texts and grid lines. A plot has no background, so its colors have a contrast of at least 3 to 1 on white and on black.
const Ink = "#768390"

// Canvas collects the elements of an SVG.
type Canvas struct{ elements strings.Builder }

// New begins an SVG whose title is for screen readers.
func New(width, height, fontSize int, title string) *Canvas {
	c := &Canvas{}
	c.Add(`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d" role="img" `+
		`font-family="Helvetica, Arial, sans-serif" font-size="%d" fill="%s">`, width, height, fontSize, Ink)
	c.Add(`<title>%s</title>`, html.EscapeString(title))
	return c
}

// Add adds an element.
func (c *Canvas) Add(format string, args ...any) { fmt.Fprintf(&c.elements, format+"\n", args...) }

// Text adds a text whose "start", "middle" or "end" is at x.
func (c *Canvas) Text(x, y float64, anchor, text string) {
	c.Add(`<text x="%.1f" y="%.1f" text-anchor="%s">%s</text>`, x, y, anchor, html.EscapeString(text))
}

// GridLine adds a faint line.
func (c *Canvas) GridLine(x1, y1, x2, y2 float64) {
	c.Add(`<path d="M%.1f %.1fL%.1f %.1f" stroke="%s" stroke-opacity="0.3"/>`, x1, y1, x2, y2, Ink)
}

// String returns the whole SVG.
func (c *Canvas) String() string { return c.elements.String() + "</svg>\n" }
