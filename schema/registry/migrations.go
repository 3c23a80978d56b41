package registry

import (
	"cmp"
	"slices"
)

// Consumers fetch every version between a record's and their own, also a soft-deleted one, and run its migration rules.

// checkMigrations refuses a version with which consumers would skip a migration rule, or run it twice in a row.
func (v *Verdict) checkMigrations() error {
	d := &v.of.draft
	if d.Deleted && !d.Force && v.of.migratesBetween(0, cmp.Or(max(0, d.Number), v.of.next())) {
		return reject(NotPermitted, "Consumers would not run the migration rules of subject %s on the records of this schema. "+
			"Produce those records again, or use force=true if they need none of the rules", shorten(d.Subject))
	}
	if d.Force || d.ID >= 0 || !d.RuleSet.migrates() {
		return nil
	}
	for _, old := range slices.Backward(v.of.history.live()) {
		if !v.repeats(old) {
			break
		}
		if !old.RuleSet.migrates() {
			continue
		}
		for _, rule := range d.RuleSet.MigrationRules {
			if slices.ContainsFunc(old.RuleSet.MigrationRules, func(other Rule) bool {
				return sameRules(&RuleSet{MigrationRules: []Rule{rule}}, &RuleSet{MigrationRules: []Rule{other}})
			}) {
				return reject(NotPermitted, "Version %d has this schema and the migration rule %q, which consumers would run twice. "+
					"Leave the rule out, or use force=true", old.Number, shorten(rule.Name))
			}
		}
		break
	}
	return nil
}

// replaceDeleted returns the number of a new version, and the tombstones for soft-deleted versions with its id. One that follows a
// live version stays, because consumers fail at a gap. If it would then repeat a migration, or pile up, its number is used again.
func (s *State) replaceDeleted(c *Case, made *Version) (number int32, tombstones []Record) {
	context, _ := SplitSubject(made.Subject)
	followsLive, kept := false, false
	for _, old := range c.history.all() {
		switch {
		case !old.Deleted:
			followsLive = true
		case old.ID != made.ID || old.Number >= made.Number || s.idMeansOther(context, old):
		case followsLive && (kept || old.RuleSet.migrates()) && old.Number == c.lastNumber && c.draft.Number == 0:
			return old.Number, tombstones
		case followsLive && !old.RuleSet.migrates():
			kept = true
		case len(s.referredBy(old, true)) == 0:
			tombstones = append(tombstones, Record{Key: key{Type: keySchema, Subject: old.Subject, Version: old.Number}.bytes()})
		}
	}
	return made.Number, tombstones
}
