package diagnosis

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/gregor-broker/gregor/internal/family"
	"github.com/gregor-broker/gregor/internal/text"
)

// Block has the findings about one application, and their symptoms in other applications, as the command and the console show them.
type Block struct {
	// Name is that of the application, or else of its group, transactional id, topic or address. It is empty if the finding has none.
	Name string
	// Entries begins with the cause, whose cure comes first.
	Entries []Entry
}

// Entry is the worst finding of a family.
type Entry struct {
	Finding
	// Similar has the family's other findings.
	Similar []Finding
	// Symptoms has the family's symptoms of the same check. They only repeat their cause, so they get no entry of their own.
	Symptoms []Finding
}

// Cause is the most severe entry that is no symptom of another one.
func (b Block) Cause() Entry { return b.Entries[0] }

// Findings returns the entry's own finding, and then those that are folded into it.
func (e Entry) Findings() []Finding {
	return slices.Concat([]Finding{e.Finding}, e.Similar, e.Symptoms)
}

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
	causes := causesByID(findings)
	byFamily, byName := map[Family]int{}, map[string]int{}
	for _, f := range findings {
		cause, isSymptom := causes[f.CausedBy]
		if !isSymptom {
			cause = f
		}
		key, name := cause.Family(), cause.owner()
		i, known := byFamily[key]
		if !known && name != "" {
			i, known = byName[name]
		}
		if !known {
			i = len(blocks)
			byName[name] = i
			blocks = append(blocks, Block{Name: name})
		}
		byFamily[key] = i
		if entry := blocks[i].entryOf(key); isSymptom && f.Check == cause.Check && entry != nil {
			entry.Symptoms = append(entry.Symptoms, f)
		} else {
			blocks[i].add(f)
		}
	}
	slices.SortStableFunc(blocks, func(a, b Block) int {
		return cmp.Or(a.Cause().Severity.Compare(b.Cause().Severity), cmp.Compare(b.lag(), a.lag()))
	})
	return blocks
}

func causesByID(findings []Finding) map[int]Finding {
	causes := map[int]Finding{}
	for _, f := range findings {
		if f.ID != 0 {
			causes[f.ID] = f
		}
	}
	return causes
}

func (b *Block) entryOf(key Family) *Entry {
	if i := slices.IndexFunc(b.Entries, func(e Entry) bool { return e.Family() == key }); i >= 0 {
		return &b.Entries[i]
	}
	return nil
}

func (b *Block) add(f Finding) {
	if entry := b.entryOf(f.Family()); entry != nil {
		entry.Similar = append(entry.Similar, f)
	} else {
		b.Entries = append(b.Entries, Entry{Finding: f})
	}
}

func (b Block) lag() (largest int64) {
	for _, entry := range b.Entries {
		for _, f := range entry.Findings() {
			largest = max(largest, f.Lag)
		}
	}
	return largest
}

// ApplicationName is empty for an address, at which unrelated applications with default client ids may run.
func (f Finding) ApplicationName() string {
	if _, err := netip.ParseAddr(f.Application); err == nil {
		return ""
	}
	return f.Application
}

func (f Finding) owner() string { return cmp.Or(f.ApplicationName(), f.resource(), f.Application) }

// resource is the name that says most about where a finding belongs.
func (f Finding) resource() string { return cmp.Or(f.Group, f.TransactionalID, text.Few(f.Topics)) }

// Introduces reports whether the summary names the owner of a block.
func (f Finding) Introduces(name string) bool {
	return name == f.resource() || CheckNamed(f.Check).namesApplication && name == f.Application
}

// Family is equal for an application's findings of one kind that differ only in figures, in generated ids, or in the resources of one error.
type Family struct {
	check, kind, application, resource string
}

// Family returns the key by which similar findings are folded.
func (f Finding) Family() Family {
	key := Family{check: f.Check, kind: f.Kind, application: f.Application}
	if f.Kind == "" { // a finding of the command itself, such as a failed connection
		key.kind = family.Mask(f.Summary)
	}
	if f.Occurrences == 0 {
		key.resource = family.Mask(f.resource())
	}
	return key
}

// Resources names what tells a finding from the others of its family, such as "topic orders".
func (f Finding) Resources() (names []string) {
	for _, topic := range f.Topics {
		names = append(names, "topic "+topic)
	}
	for _, part := range [][2]string{{"group", f.Group}, {"transactional.id", f.TransactionalID}, {"subject", f.Subject}} {
		if part[1] != "" {
			names = append(names, part[0]+" "+part[1])
		}
	}
	return names
}

// IsAbout reports whether a name is one of those in the finding's fields. A user's name may lack "User:".
func (f Finding) IsAbout(name string) bool {
	names := slices.Concat(f.Topics, f.ClientIDs, []string{f.Application, f.Group, f.TransactionalID, f.Principal})
	return slices.Contains(names, name) || f.Principal == "User:"+name
}
