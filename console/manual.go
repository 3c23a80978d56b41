package console

import (
	"cmp"
	"html/template"

	"github.com/gregor-broker/gregor/internal/manual"
)

func hasManual() bool { return manual.Render != nil }

func showManual(v *visit) (*view, error) {
	if !hasManual() {
		return nil, errNoPage
	}
	page, err := manual.Render(cmp.Or(v.PathValue("page"), "README.md"))
	if err != nil {
		return nil, errNoPage
	}
	// The pages are a part of the binary, and have no text of users.
	return &view{template: "manual", Title: page.Title, Section: "manual", Body: template.HTML(page.HTML)}, nil
}
