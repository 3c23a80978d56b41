package schemas

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/twmb/franz-go/pkg/sr"
)

// versionCopy names a schema of the source, and the subject that gets it in the target.
type versionCopy struct {
	from sr.SubjectVersion
	to   string
}

// copyVersion is copyDefinition for a version that a schema refers to or follows.
func (c *Copier) copyVersion(ctx context.Context, v versionCopy, depth int) (definition, error) {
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
	return c.copyDefinition(ctx, d, v.to, depth+1)
}

// copyDefinition returns a schema as a subject of the target has it, and registers the schema there if necessary.
func (c *Copier) copyDefinition(ctx context.Context, d definition, subject string, depth int) (definition, error) {
	copied, err := c.findOrRegister(ctx, d, subject, depth)
	if err == nil {
		c.versions[versionCopy{sr.SubjectVersion{Subject: d.Subject, Version: d.Version}, subject}] = copied
	}
	return copied, err
}

func (c *Copier) findOrRegister(ctx context.Context, d definition, subject string, depth int) (definition, error) {
	draft := d.draft()
	var err error
	if draft.References, err = c.copyReferences(ctx, d, subject, depth); err != nil {
		return definition{}, err
	}
	previous, deleted, err := c.Source.placeInHistory(ctx, d)
	if err != nil {
		return definition{}, err
	}
	lookingUp := ctx
	if deleted { // a copy within one registry must not bring the version back
		lookingUp = sr.WithParams(ctx, sr.ShowDeleted)
	}
	if found, err := c.Target.request(lookingUp, http.MethodPost, subjectPath(subject), draft); !IsNotFound(err) {
		return found, err
	}
	// Records name their versions in any order, but a version may be compatible only with the one before it, and the
	// newest must stay the latest. An earlier version that the target rejects matters only if a record has it.
	if previous > 0 {
		if _, err := c.copyVersion(ctx, versionCopy{sr.SubjectVersion{Subject: d.Subject, Version: previous}, subject}, depth); err != nil && !isRejection(err) {
			return definition{}, err
		}
	}
	return c.register(ctx, d, subject, draft)
}

// copyReferences returns the references of a schema with the versions that they have in the target.
func (c *Copier) copyReferences(ctx context.Context, d definition, subject string, depth int) (copies []sr.SchemaReference, _ error) {
	for _, ref := range d.References {
		from := sr.SubjectVersion{Subject: InContextOf(d.Subject, ref.Subject), Version: ref.Version}
		if name := withoutContext(ref.Subject); InContextOf(d.Subject, name) == from.Subject {
			ref.Subject = name // it moves to the target's context with its parent
		}
		copied, err := c.copyVersion(ctx, versionCopy{from, InContextOf(subject, ref.Subject)}, depth)
		if err != nil {
			return nil, fmt.Errorf("reference %q: %w", ref.Name, err)
		}
		ref.Version = copied.Version
		copies = append(copies, ref)
	}
	return copies, nil
}

// placeInHistory returns the last version before a schema that is not deleted, or 0, and says whether the schema itself is deleted.
func (r *Registry) placeInHistory(ctx context.Context, d definition) (previous int, deleted bool, _ error) {
	if d.Subject == "" {
		return 0, false, nil
	}
	versions, err := r.client.SubjectVersions(ctx, d.Subject)
	if err != nil && !IsNotFound(err) {
		return 0, false, r.explain(err)
	}
	for _, version := range versions {
		if version < d.Version {
			previous = max(previous, version)
		}
	}
	return previous, !slices.Contains(versions, d.Version), nil
}

// register adds the draft of a schema of the source to a subject of the target.
func (c *Copier) register(ctx context.Context, original definition, subject string, draft definition) (definition, error) {
	latest, err := c.Target.definition(ctx, subject, Latest)
	if err != nil && !isUnreadable(err) {
		return definition{}, err
	}
	registered, err := c.Target.register(ctx, subject, draft)
	if hasStatus(err, http.StatusConflict) {
		return definition{}, fmt.Errorf("%w\nTo copy the records all the same, set the compatibility level of %s to NONE in the target registry", err, subject)
	} else if err != nil {
		return definition{}, err
	}
	c.Registered(subject, registered.Version, registered.ID)
	if latest.Version > 0 && !c.isEarlierVersion(original, subject, latest.Version) {
		c.Warn(fmt.Sprintf("version %d of %s is no longer the latest, although the copied schema may be older; "+
			"to make it the latest again, soft-delete the later versions after the copy", latest.Version, subject))
	}
	return registered, nil
}

// isEarlierVersion says that a version in the target is known to come before a schema in the source's history.
func (c *Copier) isEarlierVersion(original definition, subject string, version int) bool {
	for v, copied := range c.versions {
		if v.to == subject && copied.Version == version && v.from.Subject == original.Subject && v.from.Version < original.Version {
			return true
		}
	}
	return false
}
