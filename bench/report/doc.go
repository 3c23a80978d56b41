// Package report writes a scenario's tables, aims and plot in Markdown and SVG.
package report
