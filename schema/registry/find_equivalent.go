package registry

import (
	"reflect"
	"slices"
	"strings"
)

// findEquivalent is the last resort for a Protobuf file that is stored only in a form that its serializer cannot send.
func (v *Verdict) findEquivalent(counts func(*Version) bool) *Version {
	return v.findBy(counts, v.isEquivalent)
}

// equivalentToRegister keeps a producer's older schema from becoming the latest.
func (v *Verdict) equivalentToRegister() *Version {
	found := v.unlessRepeatable(v.findEquivalent(v.matches))
	if found == nil || v.of.draft.ID >= 0 {
		return nil
	}
	if strings.HasSuffix(found.Subject, ".proto") && v.fingerprintOfVersion(found, false).shiftsIndexes && v.Format != "" {
		return nil // An imported file would bring Java's map entries to other topics, and Go and KafkaJS cannot read those.
	}
	return found
}

// isEquivalent accepts any text that compiles to the draft's descriptor, and any version of an import that has the same file.
func (v *Verdict) isEquivalent(old *Version) bool {
	if v.schema == nil || v.content.Type != Protobuf || old.Type != Protobuf || !v.hasImports(old) {
		return false
	}
	f, own := v.fingerprintOfVersion(old, false), v.ownFingerprint()
	return f.canonical == own.canonical || v.normalized && f.normalized == own.normalized || v.Format != "" && f.withMaps == own.withMaps
}

func (v *Verdict) hasImports(old *Version) bool {
	if slices.Equal(normalRefs(v.content.References), normalRefs(old.References)) {
		return true
	}
	source := v.of.sourceOf(old)
	return source != nil && slices.EqualFunc(v.of.draft.References, old.References, func(a, b Ref) bool { return a.Subject == b.Subject }) &&
		reflect.DeepEqual(v.of.refs, source.References)
}
