package schemas

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregor-broker/gregor/schema/registry"
)

// Check tests a schema by the subject's compatibility level. A new subject accepts any valid schema.
func (r *Registry) Check(ctx context.Context, subject string, s sr.Schema) (result sr.CheckCompatibilityResult, isNew bool, err error) {
	switch _, err := r.Version(ctx, subject, Latest); {
	case IsNotFound(err):
		parsed, err := r.parse(ctx, subject, s)
		if tolerant, ok := parsed.(registry.Tolerant); ok && err == nil {
			err = tolerant.Flaw()
		}
		return sr.CheckCompatibilityResult{Is: err == nil}, true, err
	case err != nil && !IsForbidden(err): // some registries have a separate permission for checks
		return result, false, err
	}
	path := "/compatibility" + subjectPath(subject) + "/versions"
	if result, err = r.compare(ctx, path, s); !lacksRoute(err) {
		return result, false, err
	}
	// Karapace and Redpanda compare a schema only with one version.
	versions, err := r.comparedVersions(ctx, subject)
	for _, version := range versions {
		if result, err = r.compare(ctx, path+"/"+version, s); err != nil || !result.Is {
			break
		}
	}
	if lacksRoute(err) {
		err = r.explain(errors.New("it has no route that checks compatibility"))
	}
	return result, false, err
}

func (r *Registry) compare(ctx context.Context, path string, s sr.Schema) (sr.CheckCompatibilityResult, error) {
	var response struct {
		Compatible *bool `json:"is_compatible"`
		Messages   []string
	}
	err := r.client.Do(sr.WithParams(ctx, sr.Verbose), http.MethodPost, path, s, &response)
	if err == nil && response.Compatible == nil {
		err = errors.New("the response does not say whether the schema is compatible")
	}
	if err != nil {
		return sr.CheckCompatibilityResult{}, r.explain(err)
	}
	return sr.CheckCompatibilityResult{Is: *response.Compatible, Messages: response.Messages}, nil
}

// comparedVersions returns the versions that a registration would be compared with.
func (r *Registry) comparedVersions(ctx context.Context, subject string) ([]string, error) {
	config := r.client.Compatibility(sr.WithParams(ctx, sr.DefaultToGlobal), subject)[0]
	if lacksRoute(config.Err) {
		config = r.client.Compatibility(ctx)[0]
	}
	if config.Err != nil {
		return nil, r.explain(config.Err)
	}
	versions := []string{"latest"}
	if !strings.HasSuffix(config.Level.String(), "_TRANSITIVE") {
		return versions, nil
	}
	numbers, err := r.client.SubjectVersions(ctx, subject)
	if err != nil {
		return nil, r.explain(err)
	}
	for _, number := range numbers {
		versions = append(versions, fmt.Sprint(number))
	}
	return versions, nil
}

// WithReferenceHint adds to the rejection of a schema how to name its references, if the schema cannot be parsed as it is.
// For a syntax error, it adds the line instead.
func (r *Registry) WithReferenceHint(ctx context.Context, subject string, s sr.Schema, rejection error) error {
	if IsFailure(rejection) {
		return rejection
	}
	if _, err := r.parse(ctx, subject, s); !isUnreadable(err) {
		return rejection
	}
	if line := invalidLine(s); line > 0 {
		return fmt.Errorf("%w (line %d)", rejection, line)
	}
	hint := "If the schema refers to another schema, register that schema first, and add --reference NAME=SUBJECT"
	if s.Type == sr.TypeProtobuf {
		hint += ". With -I DIRECTORY, the command takes the imports from their files"
	}
	if latest, err := r.Version(ctx, subject, Latest); err == nil && len(latest.References) > 0 {
		hint = "The latest version of " + subject + " has"
		for _, ref := range latest.References {
			hint += fmt.Sprintf(" --reference %s=%s@%d", ref.Name, ref.Subject, ref.Version)
		}
	}
	return fmt.Errorf("%w\n%s", rejection, hint)
}
