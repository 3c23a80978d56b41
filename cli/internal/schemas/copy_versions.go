package schemas

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"
)

// versionCopy names a schema of the source, and the subject that gets it in the target.
type versionCopy struct {
	from sr.SubjectVersion
	to   string
}

// purpose is why a schema is copied. It decides what happens if the schema would replace a latest version that may be newer, because
// producers that use the latest version would then drop fields.
type purpose int

const (
	// forRecord is soft-deleted at once in that case. Consumers still find it by its id.
	forRecord purpose = iota
	// forReference gets a subject of its own, because registries do not delete a version that another refers to.
	forReference
	// forHistory is left out.
	forHistory
)

// copyVersion is copyDefinition for a version that no record has named.
func (c *Copier) copyVersion(ctx context.Context, v versionCopy, why purpose, depth int) (definition, error) {
	if copied, ok := c.versions[v]; ok {
		return copied, nil
	}
	if depth > maxReferences {
		return definition{}, fmt.Errorf("%s: the references form a cycle, or there are more than %d earlier versions", v.from.Subject, maxReferences)
	}
	d, err := c.Source.definition(sr.WithParams(ctx, sr.ShowDeleted), v.from.Subject, v.from.Version)
	if err != nil {
		return d, err
	}
	return c.copyDefinition(ctx, d, v.to, why, depth+1)
}

// copyDefinition returns a schema as the target has it, and registers the schema there if necessary.
func (c *Copier) copyDefinition(ctx context.Context, d definition, subject string, why purpose, depth int) (definition, error) {
	draft := d.draft()
	var err error
	if draft.References, err = c.copyReferences(ctx, d, subject, depth); err != nil {
		return definition{}, err
	}
	place, err := c.Source.placeInHistory(ctx, d)
	if err != nil {
		return definition{}, err
	}
	copyOf := func(version int) versionCopy {
		return versionCopy{sr.SubjectVersion{Subject: d.Subject, Version: version}, subject}
	}
	found, err := c.lookUp(ctx, subject, draft, place.deleted) // a copy within one registry must not bring the version back
	if err == nil {
		c.versions[copyOf(d.Version)] = found
	}
	if !IsNotFound(err) {
		return found, err
	}
	// Records name their versions in any order, but a version may be compatible only with the one before it. A version that the
	// target rejects matters only if a record has it.
	copyHistory := func(version int) error {
		if _, err := c.copyVersion(ctx, copyOf(version), forHistory, depth); !isRejection(err) {
			return err
		}
		return nil
	}
	if place.previous > 0 {
		if err := copyHistory(place.previous); err != nil {
			return definition{}, err
		}
	}
	switch follows, err := c.followsLatest(ctx, d, subject); {
	case err != nil:
		return definition{}, err
	case !follows, place.deleted && 0 < place.latest && place.latest < d.Version: // the source has withdrawn its newest version
		return c.copyAside(ctx, subject, draft, why)
	}
	registered, err := c.register(ctx, subject, draft)
	if err != nil {
		return definition{}, err
	}
	if c.versions[copyOf(d.Version)] = registered; why == forRecord && place.latest > d.Version {
		err = copyHistory(place.latest)
	}
	return registered, err
}

// lookUp finds a schema in a subject of the target.
func (c *Copier) lookUp(ctx context.Context, subject string, draft definition, withDeleted bool) (definition, error) {
	if withDeleted {
		ctx = sr.WithParams(ctx, sr.ShowDeleted)
	}
	found, err := c.Target.request(ctx, http.MethodPost, subjectPath(subject), draft)
	found.Subject = subject
	return found, err
}

// copyAside adds a schema to the target, and leaves the subject's latest version as it is.
func (c *Copier) copyAside(ctx context.Context, subject string, draft definition, why purpose) (definition, error) {
	switch why {
	case forHistory:
		return definition{}, nil
	case forReference:
		text, _ := json.Marshal(draft) // it was read from JSON
		sum := sha256.Sum256(text)
		subject = fmt.Sprintf("%s-copy-%x", subject, sum[:4])
	case forRecord:
	}
	if found, err := c.lookUp(ctx, subject, draft, why == forRecord); !IsNotFound(err) {
		return found, err
	}
	registered, err := c.register(ctx, subject, draft)
	if err != nil || why == forReference {
		return registered, err
	}
	if err := c.Target.Delete(context.WithoutCancel(ctx), subject, registered.Version, false); err != nil {
		return definition{}, fmt.Errorf("%w\nVersion %d is now the latest of %s, but may be older than the version before it; "+
			"run gregor schema delete %[3]s --version %[2]d for the target, and copy again", err, registered.Version, subject)
	}
	c.Report(fmt.Sprintf("soft-deleted version %d of %s, so that the latest version stays the same", registered.Version, subject))
	return registered, nil
}

// copyReferences returns the references of a schema with the versions that they have in the target.
func (c *Copier) copyReferences(ctx context.Context, d definition, subject string, depth int) (copies []sr.SchemaReference, _ error) {
	for _, ref := range d.References {
		from := sr.SubjectVersion{Subject: InContextOf(d.Subject, ref.Subject), Version: ref.Version}
		if name := withoutContext(ref.Subject); InContextOf(d.Subject, name) == from.Subject {
			ref.Subject = name // it moves to the target's context with its parent
		}
		to := InContextOf(subject, ref.Subject)
		copied, err := c.copyVersion(ctx, versionCopy{from, to}, forReference, depth)
		if err != nil {
			return nil, fmt.Errorf("reference %q: %w", ref.Name, err)
		}
		ref.Subject, ref.Version = ref.Subject+strings.TrimPrefix(copied.Subject, to), copied.Version
		copies = append(copies, ref)
	}
	return copies, nil
}

// history is the place of a schema among the versions of its subject that are not deleted. A version is 0 if there is none.
type history struct {
	previous, latest int
	// deleted says that the schema itself is deleted.
	deleted bool
}

func (r *Registry) placeInHistory(ctx context.Context, d definition) (h history, _ error) {
	if d.Subject == "" {
		return h, nil
	}
	versions, err := r.client.SubjectVersions(ctx, d.Subject)
	if err != nil && !IsNotFound(err) {
		return h, r.explain(err)
	}
	for _, version := range versions {
		if h.latest = max(h.latest, version); version < d.Version {
			h.previous = max(h.previous, version)
		}
	}
	h.deleted = !slices.Contains(versions, d.Version)
	return h, nil
}

// register adds a schema to a subject of the target.
func (c *Copier) register(ctx context.Context, subject string, draft definition) (definition, error) {
	registered, err := c.Target.register(ctx, subject, draft)
	if hasStatus(err, http.StatusConflict) {
		return definition{}, fmt.Errorf("%w\nTo copy the records all the same, set the compatibility level of %s to NONE in the target registry", err, subject)
	} else if err != nil {
		return definition{}, err
	}
	c.Report(fmt.Sprintf("registered version %d of %s with the id %d", registered.Version, subject, registered.ID))
	registered.Subject = subject
	return registered, nil
}

// followsLatest says that a subject of the target is empty, or that its latest version comes before a schema in the source's history.
func (c *Copier) followsLatest(ctx context.Context, original definition, subject string) (bool, error) {
	latest, err := c.Target.definition(ctx, subject, Latest)
	if IsNotFound(err) {
		return true, nil
	}
	for v, copied := range c.versions {
		if v.to == subject && copied.Version == latest.Version && v.from.Subject == original.Subject && v.from.Version < original.Version {
			return true, err
		}
	}
	return false, err
}
