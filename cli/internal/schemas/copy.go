package schemas

import (
	"cmp"
	"context"
	"fmt"
	"net/http"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregor-broker/gregor/admin/recordjson"
	"github.com/gregor-broker/gregor/schema/decode"
	"github.com/gregor-broker/gregor/schema/registry"
)

// CopyOptions configure a Copier.
type CopyOptions struct {
	Source, Target *Registry
	// Topic gets the records.
	Topic string
	// Subjects has the subjects in the target that the user has chosen.
	Subjects map[Part]string
	// Declared overrides the source's subjects.
	Declared Declared
	// SameRegistry says that Source and Target are one registry, so that data which is left alone keeps its meaning.
	SameRegistry bool
	// IgnoreRules copies schemas with rules too. DryRun only reads from the source, and leaves the ids as they are.
	IgnoreRules, DryRun bool
	// Report is told of each version that is added to the target.
	Report func(text string)
}

// Copier registers the schemas of records in another registry, and gives the records that registry's ids.
type Copier struct {
	CopyOptions
	ids map[decode.ID]decode.ID
	// versions has the copies that are not soft-deleted.
	versions map[versionCopy]definition
	// subjects says which subjects the source has.
	subjects map[string]bool
}

// NewCopier sends no request yet.
func NewCopier(o CopyOptions) *Copier {
	return &Copier{CopyOptions: o, ids: map[decode.ID]decode.ID{}, versions: map[versionCopy]definition{}, subjects: map[string]bool{}}
}

// Declared says of a part whether it has a schema. It lacks the parts about which the user has said nothing.
type Declared map[Part]bool

// Excludes says that a part is declared to have no schema.
func (d Declared) Excludes(part Part) bool {
	has, ok := d[part]
	return ok && !has
}

// ParseDeclared reads the value of --schemas.
func ParseDeclared(text string) (Declared, error) {
	declared, ok := map[string]Declared{
		"":      {},
		"key":   {Key: true, Value: false},
		"value": {Key: false, Value: true},
		"both":  {Key: true, Value: true},
		"none":  {Key: false, Value: false},
	}[text]
	if !ok {
		return nil, fmt.Errorf("--schemas %s: the parts with a schema are key, value, both or none", text)
	}
	return declared, nil
}

// BeginsLikeID says that this part may name a schema. Binary data can look the same.
func (p Part) BeginsLikeID(r *recordjson.Record) bool {
	_, _, ok := decode.Split(p.Of(r).Bytes, p.idHeader(r))
	return ok && p.Of(r).Bytes != nil
}

// serialized is a key or value that was written with a schema of the source.
type serialized struct {
	id      decode.ID
	schema  *recordSchema
	payload []byte
}

// json is nil if the payload does not fit the schema.
func (s *serialized) json() []byte {
	json, _ := toJSON(s.schema.parsed, s.payload)
	return json
}

// Copy replaces the schema id in one part of a record. It reports false for a part without a schema, which stays as it is.
func (c *Copier) Copy(ctx context.Context, r *recordjson.Record, part Part) (bool, error) {
	if c.Declared.Excludes(part) {
		return false, nil
	}
	wasEdited := part.Of(r).Bytes == nil
	if err := c.encodeEdit(ctx, r, part); err != nil {
		return false, err
	}
	s, err := c.read(ctx, r, part, wasEdited)
	switch {
	case s == nil:
		return false, err
	case s.schema.hasRules() && !c.IgnoreRules:
		return false, fmt.Errorf("schema %s has rules, and this command neither runs rules nor copies encryption keys; --ignore-rules copies the records all the same", s.id)
	case c.DryRun:
		return true, nil
	}
	id, err := c.targetID(ctx, s, part)
	if err != nil {
		return false, fmt.Errorf("copy schema %s: %w", s.id, err)
	}
	inTarget, err := c.Target.ofRecord(ctx, id)
	if err != nil {
		return false, err
	}
	isVerbatim := len(inTarget.References) == 0 && inTarget.Schema.Schema == s.schema.Schema.Schema
	if copied := (serialized{id, inTarget, s.payload}); !isVerbatim && !recordjson.SameJSON(copied.json(), s.json()) {
		return false, fmt.Errorf("the target registry has stored schema %s in a form that reads the %s differently; turn normalization off for %s", s.id, part, id.Subject)
	}
	part.setID(r, id, s.payload)
	return true, nil
}

// sourceSubject assumes that records which name no topic come from a topic with the target's name.
func (c *Copier) sourceSubject(r *recordjson.Record, part Part) string {
	return part.Subject(cmp.Or(r.Topic, c.Topic))
}

// encodeEdit encodes JSON that was edited with the schema that had decoded it.
func (c *Copier) encodeEdit(ctx context.Context, r *recordjson.Record, part Part) error {
	data := part.Of(r)
	if data.Bytes != nil {
		return nil
	}
	id, ok := parseID(data.Schema)
	if !ok {
		return nil
	}
	id.Subject = c.sourceSubject(r, part)
	schema, err := c.Source.ofRecord(ctx, id)
	if err != nil {
		return err
	}
	encoder := Encoder{Name: "schema " + id.String(), schema: schema.parsed.(registry.Encoder)}
	payload, err := encoder.payload(data)
	if err != nil {
		return fmt.Errorf("does not fit %s: %w", encoder.Name, err)
	}
	fields := payload
	if proto, ok := schema.parsed.(protoSchema); ok { // if the id is in a header, so are the indexes
		if fields, err = proto.WithoutIndexes(payload); err != nil {
			return err
		}
	}
	*data = recordjson.Data{Bytes: append([]byte{}, fields...)} // an empty payload is no tombstone
	part.setID(r, id, payload)
	return nil
}

// read returns nil for a part without a schema. Binary data can begin like any id, so a part has a schema only if the source has the
// subject for it, or if the user or the record says so.
func (c *Copier) read(ctx context.Context, r *recordjson.Record, part Part, wasEdited bool) (*serialized, error) {
	data, header := part.Of(r), part.idHeader(r)
	id, payload, ok := decode.Split(data.Bytes, header)
	if !ok || data.Bytes == nil {
		return nil, nil
	}
	id.Subject = c.sourceSubject(r, part)
	schema, err := c.Source.ofRecord(ctx, id)
	if err != nil && !IsNotFound(err) {
		return nil, fmt.Errorf("schema %s: %w", id, err)
	}
	s := &serialized{id: id, schema: schema, payload: payload}
	if data.Schema != "" && data.Schema == id.String() && (schema == nil || !decodesTo(schema.parsed, payload, data)) {
		return nil, fmt.Errorf("the export was not decoded with schema %s of the registry at %s; name the registry of the source cluster", id, c.Source.host)
	}
	isDeclared := c.Declared[part] || c.Subjects[part] != "" || header != nil || wasEdited
	if schema != nil && (isDeclared || withoutContext(schema.Subject) == id.Subject) {
		return s, nil // also if the payload does not fit, as in a dead-letter queue or a windowed key
	}
	hasSubject, err := c.hasSubject(ctx, id.Subject)
	if err != nil {
		return nil, err
	}
	switch fits := schema != nil && s.json() != nil; {
	case fits && hasSubject:
		return s, nil
	case c.SameRegistry, !fits && !hasSubject && !isDeclared:
		return nil, nil
	case schema == nil:
		return nil, fmt.Errorf("the registry at %s has no schema %s; name the registry of the source cluster, or leave this record out", c.Source.host, id)
	case fits:
		return nil, fmt.Errorf("the data fits schema %s, but may be binary, because the source has no subject %s; %s", id, id.Subject, declareHint)
	}
	return nil, fmt.Errorf("the data does not fit schema %s of the registry at %s, which may not be the source's; %s", id, c.Source.host, declareHint)
}

const declareHint = "name the parts that have a schema with --schemas key, value, both or none"

func (c *Copier) hasSubject(ctx context.Context, subject string) (bool, error) {
	if has, ok := c.subjects[subject]; ok {
		return has, nil
	}
	_, err := c.Source.Version(ctx, subject, Latest)
	if IsFailure(err) {
		return false, err
	}
	c.subjects[subject] = !IsNotFound(err)
	return c.subjects[subject], nil
}

// targetID copies a record's schema, the first time.
func (c *Copier) targetID(ctx context.Context, s *serialized, part Part) (decode.ID, error) {
	if id, ok := c.ids[s.id]; ok {
		return id, nil
	}
	d, err := c.Source.preferSubject(ctx, s.schema.definition, s.id.Subject)
	if err != nil {
		return decode.ID{}, err
	}
	// A subject with another name keeps that name, because a topic with several types of records has a subject for each type.
	subject := withoutContext(d.Subject)
	if subject == s.id.Subject || subject == "" {
		subject = part.Subject(c.Topic)
	}
	subject = cmp.Or(c.Subjects[part], subject)
	copied, err := c.copyDefinition(ctx, d, subject, forRecord, 0)
	if err != nil {
		return decode.ID{}, err
	}
	id := decode.ID{Number: int32(copied.ID), Subject: subject}
	if s.id.GUID != "" {
		id.GUID = copied.GUID
	}
	c.ids[s.id] = id
	return id, nil
}

// preferSubject returns a schema with its version in a subject, if that is one of the subjects that have the schema.
func (r *Registry) preferSubject(ctx context.Context, d definition, subject string) (definition, error) {
	if subject = InContextOf(d.Subject, subject); subject == d.Subject {
		return d, nil
	}
	found, err := r.request(sr.WithParams(ctx, sr.ShowDeleted), http.MethodPost, subjectPath(subject), d.draft())
	if isUnreadable(err) {
		return d, nil
	}
	d.Subject, d.Version = subject, found.Version
	return d, err
}
