package registry

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/internal/text"
)

// Level is which versions of a subject a new one has to be compatible with, and in which
// direction.
type Level string

// The levels. Transitive ones look at all versions, the others at the last one.
const (
	None               Level = "NONE"
	Backward           Level = "BACKWARD"
	BackwardTransitive Level = "BACKWARD_TRANSITIVE"
	Forward            Level = "FORWARD"
	ForwardTransitive  Level = "FORWARD_TRANSITIVE"
	Full               Level = "FULL"
	FullTransitive     Level = "FULL_TRANSITIVE"
)

var levels = []Level{None, Backward, BackwardTransitive, Forward, ForwardTransitive, Full, FullTransitive}

func (l Level) transitive() bool { return strings.HasSuffix(string(l), "_TRANSITIVE") }

// newReadsOld is asked of consumers that have the new schema, oldReadsNew of those that do
// not have it yet.
func (l Level) newReadsOld() bool { return strings.HasPrefix(string(l), "BACKWARD") || l.full() }
func (l Level) oldReadsNew() bool { return strings.HasPrefix(string(l), "FORWARD") || l.full() }
func (l Level) full() bool        { return strings.HasPrefix(string(l), "FULL") }

// Mode is what may be done to a subject.
type Mode string

// The modes. Import takes schemas with the ids that they have elsewhere.
const (
	ReadWrite        Mode = "READWRITE"
	ReadOnly         Mode = "READONLY"
	ReadOnlyOverride Mode = "READONLY_OVERRIDE"
	Import           Mode = "IMPORT"
)

var modes = []Mode{ReadWrite, ReadOnly, ReadOnlyOverride, Import}

func (m Mode) readOnly() bool { return m == ReadOnly || m == ReadOnlyOverride }

// levelKey is the name of the level in a Config.
const levelKey = "compatibilityLevel"

// Config are the settings of a subject, of a context, or of all, by their names in JSON. It
// never changes. The registry itself looks at those of ConfigView; the others are kept for
// who asks.
type Config struct{ fields map[string]json.RawMessage }

// ConfigView is what the registry does by a Config.
type ConfigView struct {
	Level     Level `json:"compatibilityLevel"`
	Normalize bool  `json:"normalize"`
	// ValidateFields keeps fields from having reserved names.
	ValidateFields bool `json:"validateFields"`
	// ValidateNewSchemas, unless it is false, rejects schemas with flaws or with references to
	// deleted versions.
	ValidateNewSchemas *bool `json:"validateNewSchemas"`
	// Group is a property of the metadata: only schemas with the same value are compared.
	Group string `json:"compatibilityGroup"`
	// Policy may be LENIENT; see [Lenient]. Other values have no effect.
	Policy string `json:"compatibilityPolicy"`
	// Alias is the subject that is meant by this one.
	Alias string `json:"alias"`
	// What new versions get of metadata and rules, below and above what they say.
	DefaultMetadata  *Metadata `json:"defaultMetadata"`
	OverrideMetadata *Metadata `json:"overrideMetadata"`
	DefaultRuleSet   *RuleSet  `json:"defaultRuleSet"`
	OverrideRuleSet  *RuleSet  `json:"overrideRuleSet"`
}

// MarshalJSON writes the settings by name.
func (c *Config) MarshalJSON() ([]byte, error) {
	if c == nil {
		return []byte("{}"), nil
	}
	return json.Marshal(c.fields)
}

func (c *Config) view() (v ConfigView) {
	if c != nil {
		_ = json.Unmarshal(encode(c.fields), &v) // was checked when it came
	}
	return v
}

// over lays settings over others.
func (c *Config) over(below *Config) *Config {
	switch {
	case c == nil:
		return below
	case below == nil:
		return c
	}
	fields := maps.Clone(below.fields)
	maps.Copy(fields, c.fields)
	return &Config{fields}
}

func levelConfig(l Level) *Config { return &Config{map[string]json.RawMessage{levelKey: encode(l)}} }

// ParseConfigChange reads which settings a client wants to change. A null takes one away.
func ParseConfigChange(body []byte) (map[string]json.RawMessage, error) {
	var change map[string]json.RawMessage
	if err := json.Unmarshal(body, &change); err != nil || change == nil {
		return nil, reject(422, "the settings are not a JSON object")
	}
	delete(change, "subject") // is the path's to say
	// Requests and records have two names for it.
	if level, ok := change["compatibility"]; ok {
		delete(change, "compatibility")
		change[levelKey] = level
	}
	if raw, ok := change[levelKey]; ok && !isNull(raw) {
		var given string
		if err := json.Unmarshal(raw, &given); err != nil || !slices.Contains(levels, Level(strings.ToUpper(given))) {
			return nil, reject(InvalidLevel, "Invalid compatibility level %s: it is one of %s", shorten(string(raw)), text.Join(levels, ", "))
		}
		change[levelKey] = encode(strings.ToUpper(given))
	}
	set := maps.Clone(change)
	maps.DeleteFunc(set, func(_ string, raw json.RawMessage) bool { return isNull(raw) })
	var v ConfigView
	if err := json.Unmarshal(encode(set), &v); err != nil {
		return nil, reject(422, "the settings cannot be read: %v", err)
	}
	return change, cmp.Or(v.DefaultRuleSet.check(), v.OverrideRuleSet.check())
}

func isNull(raw json.RawMessage) bool { return bytes.Equal(bytes.TrimSpace(raw), []byte("null")) }

// The subject of settings for everything is "", and that of a context :.context:.

func (s *State) replayConfig(subject string, value []byte) {
	if value == nil {
		delete(s.configs, subject)
		return
	}
	var fields map[string]json.RawMessage
	if json.Unmarshal(value, &fields) != nil {
		return
	}
	delete(fields, "subject")
	// A setting that is null or of the wrong type must neither hide an inherited one nor void the others.
	maps.DeleteFunc(fields, func(name string, raw json.RawMessage) bool {
		return isNull(raw) || json.Unmarshal(encode(map[string]json.RawMessage{name: raw}), &ConfigView{}) != nil
	})
	if fields != nil {
		s.configs[subject] = &Config{fields}
	}
}

func (s *State) replayMode(subject string, value []byte) {
	var v struct {
		Mode Mode `json:"mode"`
	}
	if value == nil || json.Unmarshal(value, &v) != nil || v.Mode == "" {
		delete(s.modes, subject)
		return
	}
	s.modes[subject] = v.Mode
}

// scopes are the subjects whose settings hold for one, the nearest first.
func scopes(subject string) []string {
	context, name := SplitSubject(subject)
	out := make([]string, 0, 3)
	if name != "" {
		out = append(out, subject)
	}
	if context != DefaultContext && context != globalContext {
		out = append(out, ":"+context+":")
	} else if context == DefaultContext {
		out = append(out, "")
	}
	return append(out, ":"+globalContext+":")
}

// Config returns a subject's own settings, or nil if the subject has none. The global scope always
// has settings. The settings include the compatibility level in effect, because clients fail on a
// response without a level.
func (s *State) Config(subject string) *Config {
	c := s.configs[subject]
	if c == nil && !isTopScope(subject) {
		return nil
	}
	return c.over(levelConfig(s.ConfigInScope(subject).view().Level))
}

func isTopScope(subject string) bool { return subject == "" || subject == ":"+globalContext+":" }

// ConfigInScope returns the settings that hold for a subject.
func (s *State) ConfigInScope(subject string) *Config {
	all := levelConfig(cmp.Or(s.DefaultLevel, Backward))
	for _, scope := range slices.Backward(scopes(subject)) {
		all = s.configs[scope].over(all)
	}
	return all
}

// Mode returns the mode of a subject alone, "" if it has none. For everything there always
// is one.
func (s *State) Mode(subject string) Mode {
	if m := s.modes[subject]; m != "" || !isTopScope(subject) {
		return m
	}
	return ReadWrite
}

// ModeInScope returns the mode that holds for a subject.
func (s *State) ModeInScope(subject string) Mode {
	for _, scope := range scopes(subject) {
		if m := s.modes[scope]; m != "" {
			return m
		}
	}
	return ReadWrite
}

func (s *State) writable(subject string) error {
	if s.ModeInScope(subject).readOnly() {
		context, _ := SplitSubject(subject)
		return reject(NotPermitted, "Subject %s in context %s is in read-only mode", shorten(subject), context)
	}
	return nil
}

// SetConfig changes settings.
func (s *State) SetConfig(subject string, change map[string]json.RawMessage) (*Config, []Record, error) {
	if err := s.writable(subject); err != nil {
		return nil, nil, err
	}
	if !readable(subject) {
		return nil, nil, reject(InvalidSubject, "%q cannot be a subject", shorten(subject))
	}
	fields := map[string]json.RawMessage{}
	if old := s.configs[subject]; old != nil {
		fields = maps.Clone(old.fields)
	}
	for name, raw := range change {
		if isNull(raw) {
			delete(fields, name)
		} else {
			fields[name] = raw
		}
	}
	value := maps.Clone(fields)
	if subject != "" {
		value["subject"] = encode(subject)
	}
	return &Config{fields}, s.records(Record{key{Type: keyConfig, Subject: subject}.bytes(), encode(value)}), nil
}

// DeleteConfig takes the settings of a subject away, and returns them.
func (s *State) DeleteConfig(subject string) (*Config, []Record, error) {
	old := s.Config(subject)
	if old == nil {
		return nil, nil, reject(SubjectNotFound, "Subject '%s' not found.", shorten(subject))
	}
	if err := s.writable(subject); err != nil {
		return nil, nil, err
	}
	if s.configs[subject] == nil {
		return old, nil, nil
	}
	return old, s.records(Record{Key: key{Type: keyConfig, Subject: subject}.bytes()}), nil
}

// ParseMode reads a mode.
func ParseMode(given string) (Mode, error) {
	m := Mode(strings.ToUpper(given))
	if !slices.Contains(modes, m) {
		return "", reject(InvalidMode, "Invalid mode %q: it is one of %s", shorten(given), text.Join(modes, ", "))
	}
	return m, nil
}

// SetMode changes the mode. Schemas are imported where there are none, unless forced.
func (s *State) SetMode(subject string, mode Mode, force bool) ([]Record, error) {
	if !readable(subject) {
		return nil, reject(InvalidSubject, "%q cannot be a subject", shorten(subject))
	}
	var out []Record
	if mode == Import && s.ModeInScope(subject) != Import && !force {
		for _, name := range s.within(subject) {
			for _, v := range slices.Backward(s.subjects[name].all()) {
				if !v.Deleted {
					return nil, reject(NotPermitted, "Cannot import since found existing subjects")
				}
				if err := s.unreferenced(v, true, name); err != nil {
					return nil, err
				}
				out = append(out, Record{Key: key{Type: keySchema, Subject: v.Subject, Version: v.Number}.bytes()})
			}
		}
		if len(out) > 0 {
			out = slices.Insert(out, 0, s.lastIDs())
		}
	}
	value := struct {
		Subject string `json:"subject,omitempty"`
		Mode    Mode   `json:"mode"`
	}{subject, mode}
	return s.records(append(out, Record{key{Type: keyMode, Subject: subject}.bytes(), encode(value)})...), nil
}

// DeleteMode takes the mode of a subject away, and returns it. With all it does so for what
// the context has, too.
func (s *State) DeleteMode(subject string, all bool) (Mode, []Record, error) {
	old := s.modes[subject]
	if old == "" && !all {
		return "", nil, reject(SubjectNotFound, "Subject '%s' not found.", shorten(subject))
	}
	var out []Record
	for _, name := range slices.Sorted(maps.Keys(s.modes)) {
		context, _ := SplitSubject(subject)
		if inside, _ := SplitSubject(name); name == subject || all && inside == context {
			out = append(out, Record{Key: key{Type: keyMode, Subject: name}.bytes()})
		}
	}
	return old, s.records(out...), nil
}
