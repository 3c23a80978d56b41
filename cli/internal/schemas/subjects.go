package schemas

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/twmb/franz-go/pkg/sr"
)

// AllVersions stands for all versions of a subject.
const AllVersions = 0

func configPath(subject string) string {
	if subject == "" {
		return "/config"
	}
	return "/config/" + url.PathEscape(subject)
}

// Compatibility returns the level that applies to a subject, and whether the subject inherits it. An empty subject means the global level.
func (r *Registry) Compatibility(ctx context.Context, subject string) (level string, inherited bool, _ error) {
	var config struct {
		Level string `json:"compatibilityLevel"`
	}
	err := r.explain(r.client.Do(ctx, http.MethodGet, configPath(subject), nil, &config))
	if subject == "" || err == nil && config.Level != "" || err != nil && !IsNotFound(err) {
		return config.Level, false, err
	}
	err = r.client.Do(sr.WithParams(ctx, sr.DefaultToGlobal), http.MethodGet, configPath(subject), nil, &config)
	return config.Level, true, r.explain(err)
}

// SetCompatibility sets the level of a subject, or with an empty subject the global level. The registry checks the level's name.
func (r *Registry) SetCompatibility(ctx context.Context, subject, level string) error {
	return r.explain(r.client.Do(ctx, http.MethodPut, configPath(subject), map[string]string{"compatibility": level}, new(any)))
}

// InheritCompatibility deletes the settings of a subject, if it has any.
func (r *Registry) InheritCompatibility(ctx context.Context, subject string) error {
	if err := r.explain(r.client.Do(ctx, http.MethodDelete, configPath(subject), nil, new(any))); !IsNotFound(err) {
		return err
	}
	return nil
}

// VersionsWithDeleted is Versions, and includes the versions that are soft-deleted.
func (r *Registry) VersionsWithDeleted(ctx context.Context, subject string) ([]sr.SubjectSchema, error) {
	return r.Versions(sr.WithParams(ctx, sr.ShowDeleted), subject)
}

// Delete deletes one version of a subject, or AllVersions. A registry deletes permanently only what is soft-deleted, so that comes first.
func (r *Registry) Delete(ctx context.Context, subject string, version int, permanent bool) error {
	remove := func(how sr.DeleteHow) error {
		if version == AllVersions {
			_, err := r.client.DeleteSubject(ctx, subject, how)
			return r.explain(err)
		}
		return r.explain(r.client.DeleteSchema(ctx, subject, version, how))
	}
	softErr := remove(sr.SoftDelete)
	if !permanent || softErr != nil && !IsNotFound(softErr) {
		return softErr
	}
	err := remove(sr.HardDelete)
	if err != nil && softErr == nil {
		return errors.Join(fmt.Errorf("%s is now soft-deleted, but not permanently", subject), err)
	}
	return err
}
