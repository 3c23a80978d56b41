package registry

import (
	"fmt"
	"slices"
	"strings"
)

// Problems lists why the draft is not compatible with the subject, by the level that holds
// for it; nothing if it is. If number is not 0, only that version is looked at.
func (v *Verdict) Problems(number int32) ([]string, error) {
	if err := v.validate(); err != nil {
		return nil, err
	}
	olds := v.of.history.live()
	if number > 0 {
		old := v.of.history.find(number)
		if old == nil || old.Deleted {
			return nil, reject(VersionNotFound, "Version %d not found.", number)
		}
		olds = []*Version{old}
	}
	if problems := v.reservedFields(); len(problems) > 0 || v.view.Level == None {
		return problems, nil
	}
	all := number == 0 && v.view.Level.transitive()
	problems := v.against(olds, all, v.view.lenient())
	if len(problems) > 0 && !v.view.lenient() && len(v.against(olds, all, true)) == 0 {
		problems = append(problems, lenientHint)
	}
	return problems, nil
}

// against compares the draft with the newest version of its group, or with all of them.
func (v *Verdict) against(olds []*Version, all, lenient bool) []string {
	for _, old := range slices.Backward(olds) {
		if !v.inGroupOf(old) {
			continue
		}
		problems, err := v.compare(old, lenient)
		switch {
		case err != nil:
			// Another registry wrote it, and records may have been written with it.
			return []string{fmt.Sprintf("version %d cannot be compared: %v; check the change yourself and register it with force=true, or delete that version", old.Number, err)}
		case len(problems) > 0:
			return append(problems, comparedWith(old, v.view.Level)...)
		case !all:
			return nil
		}
	}
	return nil
}

func (v *Verdict) compare(old *Version, lenient bool) (problems []string, err error) {
	if old.Type != v.content.Type {
		return []string{fmt.Sprintf("the old schema is of type %s, the new one of type %s", old.Type, v.content.Type)}, nil
	}
	parsed, err := v.parse(old)
	if err != nil {
		return nil, err
	}
	problems = v.between(v.schema, parsed, lenient)
	// Clients differ in which schema they take where a name stands for two, so both ways have to be compatible.
	for _, choose := range []func([]Reference) []Reference{FirstOfEachName, nearestOfEachName} {
		if len(problems) > 0 {
			break
		}
		is := v.parseWith(choose(v.of.refs), v.content.Text, v.schema)
		was := v.parseWith(choose(v.of.sourceOf(old).References), old.Text, parsed)
		if is == v.schema && was == parsed {
			continue
		}
		if problems = v.between(is, was, lenient); len(problems) > 0 {
			problems = append(problems, "the references reach two versions under one name, and some clients take the incompatible one")
		}
	}
	return problems, nil
}

// parseWith parses a text with other references. The usual schema stands in if there are none, or no client could use them.
func (v *Verdict) parseWith(references []Reference, text string, usual Schema) Schema {
	if references != nil {
		if other, err := v.parser.Parse(v.content.Type, text, references); err == nil {
			return other
		}
	}
	return usual
}

func (v *Verdict) between(is, was Schema, lenient bool) (problems []string) {
	if v.view.Level.newReadsOld() {
		problems = append(problems, incompatible(is, was, lenient)...)
	}
	if v.view.Level.oldReadsNew() {
		problems = append(problems, incompatible(was, is, lenient)...)
	}
	return problems
}

// repeatsLatest says whether the draft has the schema that its group's producers write already. Only metadata or
// rules are new then. They must not be refused for a history that other rules have let in.
func (v *Verdict) repeatsLatest() bool {
	last := v.of.history.latest()
	return last != nil && v.schema != nil && last.Type == v.content.Type && v.inGroupOf(last) &&
		v.repeats(last) && len(v.reservedFields()) == 0
}

func (v *Verdict) repeats(old *Version) bool {
	return old.Type == v.content.Type && (v.hasText(old) || v.hasMeaning(old))
}

func (v *Verdict) inGroupOf(old *Version) bool {
	group := v.view.Group
	return group == "" || old.Metadata.property(group) == v.content.Metadata.property(group)
}

// validate refuses in a new schema what is tolerated in one that is stored or imported.
func (v *Verdict) validate() error {
	if v.unparsed != nil || v.of.mode == Import {
		return v.unparsed
	}
	for _, name := range v.validatedFields() {
		if strings.HasPrefix(name, "$$") {
			return v.invalid(fmt.Errorf("the name of the field %q begins with $$", shorten(name)))
		}
	}
	if on := v.view.ValidateNewSchemas; on != nil && !*on {
		return nil
	}
	if to := v.of.deletedRef; to != nil {
		return v.invalid(fmt.Errorf("the schema refers to subject %q, version %d, which is deleted", shorten(to.Subject), to.Number))
	}
	if s, ok := v.schema.(Tolerant); ok && s.Flaw() != nil {
		return v.invalid(s.Flaw())
	}
	return nil
}

func (v *Verdict) validatedFields() []string {
	if s, ok := v.schema.(FieldLister); ok && v.view.ValidateFields {
		return s.TopLevelFields()
	}
	return nil
}

// reservedProperty lists names, with commas between them, that no field may have.
const reservedProperty = "confluent:reserved"

func (v *Verdict) reservedFields() (problems []string) {
	if !v.view.ValidateFields {
		return nil
	}
	reserved := reservedNames(v.content.Metadata)
	if last := v.of.history.latest(); last != nil {
		for _, name := range reservedNames(last.Metadata) {
			if _, kept := slices.BinarySearch(reserved, name); !kept {
				problems = append(problems, fmt.Sprintf("the name %q is missing in %s, where version %d has it", name, reservedProperty, last.Number))
			}
		}
	}
	for _, name := range v.validatedFields() {
		if _, taken := slices.BinarySearch(reserved, name); taken {
			problems = append(problems, fmt.Sprintf("the field %q has a name that is in %s", name, reservedProperty))
		}
	}
	return problems
}

func reservedNames(m *Metadata) (names []string) {
	for name := range strings.SplitSeq(m.property(reservedProperty), ",") {
		if name = strings.TrimSpace(name); name != "" {
			names = append(names, name)
		}
	}
	return sortedSet(names)
}
