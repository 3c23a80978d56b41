package validation

import (
	"fmt"
	"strings"

	"github.com/gregor-broker/gregor/internal/diagnosis"
	"github.com/gregor-broker/gregor/internal/schemacheck"
	"github.com/gregor-broker/gregor/web/registry"
)

// reason is the class of a verdict. A record gets the greater reason of its key and its value, and a payload with several possible
// schemas gets the least.
type reason uint8

const (
	fits reason = iota

	// These are doubts. awaitsRegistry remains one only on a topic that does not wait.
	undecidable
	overBudget
	unusableSchema
	awaitsRegistry

	// These make a record invalid.
	invalidPayload
	noJSONSchema
	unknownID
	noID
	invalidHeader

	reasonCount
)

// reasonLabels are for the metric.
var reasonLabels = [reasonCount]string{
	undecidable: "undecidable", overBudget: "over_budget", unusableSchema: "unusable_schema", awaitsRegistry: "registry_unavailable",
	invalidPayload: "invalid_payload", noJSONSchema: "no_json_schema", unknownID: "unknown_schema_id", noID: "no_schema_id", invalidHeader: "invalid_header",
}

func (r reason) isInvalid() bool { return r >= invalidPayload }
func (r reason) isDoubt() bool   { return r != fits && !r.isInvalid() }

// verdict is the result for one key or value. The zero value accepts.
type verdict struct {
	reason reason
	// id is the schema id with its first byte, for unknownID. It aliases the record.
	id []byte
	// version is nil unless the payload has met a schema, and err is what a validator returned.
	version *schemacheck.Version
	err     error
}

// explain puts a verdict into words, for the producer and for the doctor.
func (in *inspection) explain(p *part, v verdict) string {
	subject := "The " + p.name
	switch v.reason {
	case noID:
		return subject + " has no schema id. Write it with a serializer of the schema registry."
	case invalidHeader:
		return fmt.Sprintf("The header %s has no schema id, or is there twice with different values.", p.header)
	case unknownID:
		return fmt.Sprintf("%s has %s, which is not in %s.", subject, describeID(v.id), p.subjects.describe())
	case noJSONSchema:
		return fmt.Sprintf("%s needs a JSON Schema as the newest version of %s, and there is none.", subject, p.subjects.describe())
	case awaitsRegistry:
		return subject + " was not checked, because the schema registry has not responded in time."
	}
	if v.version == nil {
		return fmt.Sprintf("%s is invalid: %v.", subject, v.err)
	}
	schema, cause := "its schema", "the details need READ on the schema's subject"
	if in.mayName(p, v.version.Subject) {
		schema = fmt.Sprintf("version %d of %s", v.version.Number, diagnosis.Clip(v.version.Subject))
		cause = v.err.Error()
	}
	if v.reason.isDoubt() {
		return fmt.Sprintf("%s was not fully checked against %s: %s.", subject, schema, cause)
	}
	return fmt.Sprintf("%s does not fit %s: %s.", subject, schema, cause)
}

// mayName keeps the owner of a topic from learning the fields of other teams' schemas by listing their subjects in the topic's setting.
func (in *inspection) mayName(p *part, subject string) bool {
	_, name := registry.SplitSubject(subject)
	return name == in.ownSubject(p) || in.o.MayReadSubject(in.batch.Client, subject)
}

// describeID does not show a GUID, because 16 bytes that only look like one would be data of the record.
func describeID(id []byte) string {
	if id[0] == byGUID {
		return "a schema GUID"
	}
	return fmt.Sprint("the schema id ", numberOf(id))
}

func (l *subjectList) describe() string {
	const mostNamed = 3
	names := diagnosis.Clip(strings.Join(l.names[:min(len(l.names), mostNamed)], ", "))
	switch {
	case len(l.names) > mostNamed:
		return fmt.Sprintf("the subjects %s and %d more", names, len(l.names)-mostNamed)
	case len(l.names) > 1 || strings.HasSuffix(names, "*"):
		return "the subjects " + names
	}
	return "the subject " + names
}
