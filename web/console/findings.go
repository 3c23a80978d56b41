package console

import (
	"cmp"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/internal/diagnosis"
	"github.com/gregor-broker/gregor/internal/manual"
)

// link is a text that leads somewhere, unless its URL is empty.
type link struct{ Text, URL string }

// shownFinding is a finding of the doctor, with links.
type shownFinding struct {
	diagnosis.Finding
	Level     string
	CureParts []link
	Subjects  []link
}

// affectedApplication is one line of the overview. Its first finding is the most urgent.
type affectedApplication struct {
	Name     string
	Findings []shownFinding
}

// findings is the doctor's report as the overview shows it.
type findings struct {
	ClusterProblems, ClusterNotes []shownFinding
	// Applications has the first lines, and More the rest.
	Applications, More []affectedApplication
	// Troubled counts the applications that have a problem.
	Troubled  int
	Unchecked []string
}

var findingLevels = map[diagnosis.Severity]string{diagnosis.Error: "bad", diagnosis.Warning: "warn", diagnosis.Note: "off"}

func (v *visit) findings(report *diagnosis.Report) *findings {
	const firstLines = 7
	out := &findings{Unchecked: report.Unchecked}
	var all []affectedApplication
	for _, f := range report.Findings() {
		shown := shownFinding{f, findingLevels[f.Severity], linkPages(f.Cure), v.subjectsOf(f)}
		name := cmp.Or(f.Application, f.Group, diagnosis.List(f.Topics), "Others")
		switch known := slices.IndexFunc(all, func(a affectedApplication) bool { return a.Name == name }); {
		case f.Scope != diagnosis.OfApplications && f.Severity == diagnosis.Note:
			out.ClusterNotes = append(out.ClusterNotes, shown)
		case f.Scope != diagnosis.OfApplications:
			out.ClusterProblems = append(out.ClusterProblems, shown)
		case known >= 0:
			all[known].Findings = append(all[known].Findings, shown)
		default:
			all = append(all, affectedApplication{name, []shownFinding{shown}})
			if f.Severity != diagnosis.Note {
				out.Troubled++
			}
		}
	}
	out.Applications, out.More = all[:min(len(all), firstLines)], all[min(len(all), firstLines):]
	return out
}

func (v *visit) subjectsOf(f diagnosis.Finding) (links []link) {
	const mostTopics = 10
	if f.Application != "" {
		links = append(links, link{"Application " + f.Application, "/ui/client?name=" + url.QueryEscape(f.Application)})
	}
	if f.Group != "" {
		links = append(links, link{"Group " + f.Group, groupLink(f.Group)})
	}
	for _, topic := range f.Topics[:min(len(f.Topics), mostTopics)] {
		if v.img.Topic(topic) != nil {
			links = append(links, link{"Topic " + topic, topicURL(topic, "")})
		}
	}
	return links
}

// groupLink leads to a group, or to a search for the groups of a pattern such as "job*".
func groupLink(name string) string {
	if stem, isPattern := strings.CutSuffix(name, "*"); isPattern {
		return "/ui/groups?q=" + url.QueryEscape(stem)
	}
	return "/ui/group?id=" + url.QueryEscape(name)
}

var pageName = regexp.MustCompile(`\bdocs/([\w/-]+\.md(?:#[\w-]+)?)`)

// linkPages splits a text at the pages of the manual that it names.
func linkPages(text string) (parts []link) {
	for at := pageName.FindStringSubmatchIndex(text); at != nil && hasManual(); at = pageName.FindStringSubmatchIndex(text) {
		parts = append(parts, link{Text: text[:at[0]]}, link{text[at[0]:at[1]], manual.Root + text[at[2]:at[3]]})
		text = text[at[1]:]
	}
	return append(parts, link{Text: text})
}

// groupVerdicts replace the state of a group, which is Stable even if the group reads nothing.
var groupVerdicts = map[string]string{
	"group-poison-record": "Probable poison record", "group-crashing": "Crashing",
	"group-stuck": "Stuck", "group-behind": "Falling behind", "group-unassigned": "Unassigned partitions",
}

// judgeGroups asks the doctor only if a group with members has records waiting.
func (v *visit) judgeGroups(rows []groupRow) {
	const usualWait = 10 * time.Second
	waits := func(g groupRow) bool { return g.Active() && g.Lag > 0 && (!g.Behind.known || g.Behind.age > usualWait) }
	if v.site.o.Diagnose != nil && slices.ContainsFunc(rows, waits) {
		applyVerdicts(rows, v.site.o.Diagnose(v.Context(), v.who))
	}
}

func applyVerdicts(rows []groupRow, report *diagnosis.Report) {
	verdicts := map[string]status{}
	for _, f := range slices.Backward(report.Findings()) {
		if verdict := groupVerdicts[f.Check]; verdict != "" && f.Group != "" {
			verdicts[f.Group] = status{verdict, findingLevels[f.Severity]}
		}
	}
	for i := range rows {
		rows[i].verdict = verdicts[rows[i].Name]
	}
}
