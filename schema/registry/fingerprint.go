package registry

import "crypto/sha256"

// Fingerprint is what a search through a subject needs to know of a schema. The zero value stands for a schema that
// cannot be parsed, and matches nothing.
type Fingerprint struct {
	canonical, normalized, withMaps [sha256.Size]byte
	// shiftsIndexes is Indexed.NormalizingShiftsIndexes.
	shiftsIndexes   bool
	hasPlaceholders bool
}

// FingerprintKeeper is a Parser that keeps fingerprints for as long as their Source exists. A Parser can keep only some
// parsed schemas, so without fingerprints a search through more versions than those would parse all of them each time.
type FingerprintKeeper interface {
	Parser
	// Fingerprint calls take if it does not have the source's fingerprint. A source has two: as it is written, and resolved.
	Fingerprint(source *Source, resolved bool, take func() Fingerprint) Fingerprint
}

func fingerprintOf(s Schema) Fingerprint {
	indexed, ok := s.(Indexed)
	f := Fingerprint{
		canonical: sha256.Sum256([]byte(s.Canonical())), normalized: sha256.Sum256([]byte(s.Normalized())),
		shiftsIndexes: ok && indexed.NormalizingShiftsIndexes(),
	}
	if p, ok := s.(MapPrinter); ok {
		f.withMaps, f.hasPlaceholders = sha256.Sum256([]byte(p.WithMaps())), p.HasPlaceholders()
	}
	return f
}

func (v *Verdict) ownFingerprint() *Fingerprint {
	if v.fingerprint == nil {
		v.fingerprint = new(fingerprintOf(v.schema))
	}
	return v.fingerprint
}

// fingerprintOfVersion is that of a version as this registry would write it, or resolved: with all that it refers to inside.
func (v *Verdict) fingerprintOfVersion(old *Version, resolved bool) Fingerprint {
	take := func() Fingerprint {
		parsed, err := v.parse(old)
		switch {
		case err != nil:
			return Fingerprint{}
		case resolved:
			return v.resolvedFingerprint(old.Type, parsed)
		}
		return fingerprintOf(parsed)
	}
	keeper, keeps := v.parser.(FingerprintKeeper)
	if source := v.of.sourceOf(old); keeps && source != nil {
		return keeper.Fingerprint(source, resolved, take)
	}
	return take()
}

func (v *Verdict) resolvedFingerprint(kind string, s Schema) (f Fingerprint) {
	formatter, ok := s.(Formatter)
	if !ok {
		return f
	}
	if text, ok := formatter.InFormat("resolved"); ok {
		f.canonical = sha256.Sum256([]byte(text))
		if whole, err := v.parser.Parse(kind, text, nil); err == nil {
			f.normalized = sha256.Sum256([]byte(whole.Normalized()))
		}
	}
	return f
}
