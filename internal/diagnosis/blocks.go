package diagnosis

import (
	"cmp"
	"net/netip"
	"regexp"
	"slices"

	"github.com/gregor-broker/gregor/internal/family"
)

// Block has the findings about one application, as the command and the console show them.
type Block struct {
	// Name is that of the application, or else of its group, transactional id, topic or address. It is empty if the finding has none.
	Name string
	// Entries begins with the cause, whose cure comes first. The other entries may be its symptoms.
	Entries []Entry
}

// Entry is the worst finding of a family.
type Entry struct {
	Finding
	// Similar has the family's other findings.
	Similar []Finding
}

// Cause is the most severe entry that is no symptom of another one.
func (b Block) Cause() Entry { return b.Entries[0] }

// SimilarCount includes the findings that the report leaves out.
func (e Entry) SimilarCount() int {
	count := e.Omitted
	for _, f := range e.Similar {
		count += 1 + f.Omitted
	}
	return count
}

// Blocks groups findings that are in the order of a report. The block with the most harm comes first.
func Blocks(findings []Finding) (blocks []Block) {
	index := map[string]int{}
	for _, entry := range foldFamilies(findings) {
		name := entry.owner()
		if i, known := index[name]; known && name != "" {
			blocks[i].add(entry)
		} else {
			index[name] = len(blocks)
			blocks = append(blocks, Block{name, []Entry{entry}})
		}
	}
	slices.SortStableFunc(blocks, func(a, b Block) int {
		return cmp.Or(a.Cause().Severity.Compare(b.Cause().Severity), cmp.Compare(b.lag(), a.lag()))
	})
	return blocks
}

// add folds a consumer's error into its group's finding of the same check, which tells the same with more details.
func (b *Block) add(entry Entry) {
	for i, known := range b.Entries {
		if known.Check == entry.Check && known.Group != "" && entry.Group == "" && entry.Topics != nil && slices.Equal(known.Topics, entry.Topics) {
			b.Entries[i].Similar = slices.Concat(known.Similar, []Finding{entry.Finding}, entry.Similar)
			return
		}
	}
	b.Entries = append(b.Entries, entry)
}

func (b Block) lag() (largest int64) {
	for _, entry := range b.Entries {
		largest = max(largest, entry.Lag)
	}
	return largest
}

func foldFamilies(findings []Finding) (entries []Entry) {
	index := map[Family]int{}
	for _, f := range findings {
		key := f.Family()
		if i, known := index[key]; known {
			entries[i].Similar = append(entries[i].Similar, f)
		} else {
			index[key] = len(entries)
			entries = append(entries, Entry{Finding: f})
		}
	}
	return entries
}

// owner prefers any name to an address, at which unrelated applications with default client ids may run.
func (f Finding) owner() string {
	if _, err := netip.ParseAddr(f.Application); err != nil && f.Application != "" {
		return f.Application
	}
	return cmp.Or(f.Group, f.TransactionalID, List(f.Topics), f.Application)
}

// Family is equal for an application's findings that differ only in figures, in generated ids, or in the resources of one error.
type Family struct {
	check, application, summary string
}

var (
	duration = regexp.MustCompile(`\b(\d+[hms])+\b`)
	// resources ends the summary of a client's error, as in "(topic orders, group billing)".
	resources = regexp.MustCompile(`(?s) \(((?:topic|group|transactional\.id|subject) .*)\)$`)
)

// Family returns the key by which similar findings are folded.
func (f Finding) Family() Family {
	summary := resources.ReplaceAllString(f.Summary, "")
	summary = duration.ReplaceAllString(summary, "*")
	return Family{f.Check, f.Application, family.Mask(summary)}
}

// Resources names what tells a finding from the others of its family, such as "topic orders". It may be empty.
func (f Finding) Resources() string {
	if found := resources.FindStringSubmatch(f.Summary); found != nil {
		return found[1]
	}
	return cmp.Or(f.Group, f.TransactionalID, List(f.Topics))
}

// IsAbout reports whether a name is one of those in the finding's fields. A user's name may lack "User:".
func (f Finding) IsAbout(name string) bool {
	names := slices.Concat(f.Topics, f.ClientIDs, []string{f.Application, f.Group, f.TransactionalID, f.Principal})
	return slices.Contains(names, name) || f.Principal == "User:"+name
}
