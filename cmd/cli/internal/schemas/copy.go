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
	// IgnoreRules copies schemas with rules too. DryRun only reads from the source, and leaves the ids as they are.
	IgnoreRules, DryRun bool
	// Registered is told of each version that is added to the target.
	Registered func(subject string, version, id int)
	// Warn is as in an Encoder.
	Warn func(text string)
}

// Copier registers the schemas of records in another registry, and gives the records that registry's ids.
type Copier struct {
	CopyOptions
	ids      map[decode.ID]decode.ID
	versions map[versionCopy]definition
	// absent has the subjects that the source is known to lack.
	absent map[string]bool
	// hasLongs has the parts in which a record had a long that no schema explains.
	hasLongs map[Part]bool
}

// NewCopier sends no request yet.
func NewCopier(o CopyOptions) *Copier {
	return &Copier{
		CopyOptions: o, ids: map[decode.ID]decode.ID{}, versions: map[versionCopy]definition{},
		absent: map[string]bool{}, hasLongs: map[Part]bool{},
	}
}

// serialized is a key or value that was written with a schema of the source.
type serialized struct {
	id      decode.ID
	schema  *recordSchema
	payload []byte
	// json is nil if the payload does not fit the schema. Such a record keeps its schema all the same, as for a dead-letter queue.
	json []byte
}

// Copy replaces the schema id in one part of a record. It reports false for a part without a schema, which stays as it is.
func (c *Copier) Copy(ctx context.Context, r *recordjson.Record, part Part) (bool, error) {
	if err := c.encodeEdit(ctx, r, part); err != nil {
		return false, err
	}
	s, err := c.read(ctx, r, part)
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
	if json, _ := toJSON(inTarget.parsed, s.payload); !recordjson.SameJSON(json, s.json) {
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

// read returns nil for a part without a schema.
func (c *Copier) read(ctx context.Context, r *recordjson.Record, part Part) (*serialized, error) {
	data, header := part.Of(r), part.idHeader(r)
	mayBeLong := part.MayBeginWithLong(r)
	mayBeBinary := mayBeLong || part == Key && header == nil
	id, payload, ok := decode.Split(data.Bytes, header)
	if !ok || data.Bytes == nil {
		c.hasLongs[part] = c.hasLongs[part] || mayBeLong
		return nil, nil
	}
	id.Subject = c.sourceSubject(r, part)
	schema, err := c.Source.ofRecord(ctx, id)
	if err != nil && !IsNotFound(err) {
		return nil, fmt.Errorf("schema %s: %w", id, err)
	}
	s, isOfTopic := &serialized{id: id, schema: schema, payload: payload}, false
	if schema != nil {
		s.json, _ = toJSON(schema.parsed, payload)
		isOfTopic = withoutContext(schema.Subject) == id.Subject || c.Subjects[part] != ""
	}
	switch wasDecoded := data.Schema == id.String(); {
	case wasDecoded && (schema == nil || !decodesTo(schema.parsed, payload, data)):
		return nil, fmt.Errorf("the export was not decoded with schema %s of the registry at %s; name the registry of the source cluster", id, c.Source.host)
	case schema == nil:
		c.hasLongs[part] = c.hasLongs[part] || mayBeLong
		return nil, c.checkBinary(ctx, id, part, mayBeBinary)
	case mayBeBinary && !isOfTopic && (s.json == nil || mayBeLong && c.hasLongs[part]):
		c.hasLongs[part] = c.hasLongs[part] || mayBeLong
		if isLongKey := part == Key && part.MayBeLong(r) && s.json == nil; !isLongKey {
			c.Warn(fmt.Sprintf("some %ss begin like a schema id, but are copied unchanged as binary data; if they have a schema, add --%[1]s-subject", part))
		}
		return nil, nil
	case mayBeLong && !isOfTopic:
		c.warnOfLong(id, part)
	case s.json == nil:
		c.Warn(fmt.Sprintf("some %ss do not fit schema %s, but get its new id; check that %s is the registry of the source cluster", part, id, c.Source.host))
	}
	return s, nil
}

// warnOfLong is for data that gets a new id, although it may be a long. Only the first record with a schema raises that doubt.
func (c *Copier) warnOfLong(id decode.ID, part Part) {
	if _, isCopied := c.ids[id]; isCopied {
		return
	}
	advice := "this changes them"
	if part == Key {
		advice = "copy them again with --raw-keys"
	}
	c.Warn(fmt.Sprintf("some %ss fit schema %s, and get its new id; if the %[1]ss are longs, %[3]s", part, id, advice))
}

// checkBinary accepts an id that the source does not know as the chance beginning of binary data, such as a UUID, unless the topic has
// a subject for that part.
func (c *Copier) checkBinary(ctx context.Context, id decode.ID, part Part, mayBeBinary bool) error {
	if mayBeBinary && !c.absent[id.Subject] {
		_, err := c.Source.Version(ctx, id.Subject, Latest)
		if IsFailure(err) {
			return err
		}
		c.absent[id.Subject] = IsNotFound(err)
	}
	if mayBeBinary && c.absent[id.Subject] {
		if part == Value { // binary keys are common, and the values reveal a wrong registry
			c.Warn("some values begin like a schema id that the source registry does not have, and are copied unchanged")
		}
		return nil
	}
	return fmt.Errorf("the registry at %s has no schema %s; name the registry of the source cluster, or leave this record out", c.Source.host, id)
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
	copied, err := c.copyDefinition(ctx, d, subject, 0)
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
