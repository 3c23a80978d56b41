package metadatalog

import (
	"bytes"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/metadata"
)

// compareAccess logs the changes of ACLs, users and quotas, and returns how many entries it had to compare.
func (l *logger) compareAccess(old, img *metadata.Image) (entries int) {
	if old.ACLs() != img.ACLs() {
		was, is := old.ACLs().All(), img.ACLs().All()
		l.aclsOnlyIn(was, is, "removed an ACL")
		l.aclsOnlyIn(is, was, "added an ACL")
		entries += len(is)
	}
	if old.Scram() != img.Scram() {
		entries += l.users(old.Scram(), img.Scram())
	}
	if old.Quotas() != img.Quotas() {
		was, is := quotasByEntity(old), quotasByEntity(img)
		all := maps.Clone(was)
		maps.Copy(all, is)
		for _, entity := range slices.Sorted(maps.Keys(all)) {
			if !maps.Equal(was[entity], is[entity]) {
				l.log.Info().Str("entity", text.Clip(entity)).Strs("changes", differences(was[entity], is[entity], nil)).Msg("changed quotas")
			}
		}
		entries += len(all)
	}
	return entries
}

func (l *logger) aclsOnlyIn(these, others []metadata.ACL, message string) {
	shared := make(map[metadata.ACL]bool, len(others))
	for _, a := range others {
		shared[a] = true
	}
	for _, a := range these {
		if !shared[a] {
			l.log.Info().Stringer("permission", a.Permission).Str("for", text.Clip(a.Principal)).Str("host", text.Clip(a.Host)).
				Stringer("operation", a.Operation).Stringer("type", a.Type).Stringer("pattern", a.Pattern).Str("name", text.Clip(a.Name)).Msg(message)
		}
	}
}

func (l *logger) users(was, is *metadata.ScramSet) (count int) {
	log := func(id metadata.ScramID, message string) {
		l.log.Info().Str("user", text.Clip(id.User)).Stringer("mechanism", id.Mechanism).Msg(message)
	}
	for _, id := range was.IDs() {
		if is.Get(id) == nil {
			log(id, "deleted a user")
		}
	}
	for _, id := range is.IDs() {
		if count++; was.Get(id) == nil {
			log(id, "created a user")
		} else if !bytes.Equal(was.Get(id).StoredKey, is.Get(id).StoredKey) {
			log(id, "changed the password of a user")
		}
	}
	return count
}

func quotasByEntity(img *metadata.Image) map[string]map[string]string {
	all := map[string]map[string]string{}
	for _, q := range img.Quotas().All() {
		var parts []string
		for _, part := range q.Entity.Parts() {
			name := "(default)"
			if part.Name != nil {
				name = *part.Name
			}
			parts = append(parts, part.Type+"="+name)
		}
		values := map[string]string{}
		for key, value := range q.Values {
			values[key] = strconv.FormatFloat(value, 'f', -1, 64)
		}
		all[strings.Join(parts, " ")] = values
	}
	return all
}
