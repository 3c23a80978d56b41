package image

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/textfile"
)

// loginOption is how the JVM is told of a JAAS file.
const loginOption = "-Djava.security.auth.login.config="

// jvmOptionVariables are in rising order of precedence.
var jvmOptionVariables = []string{"JAVA_TOOL_OPTIONS", "KAFKA_OPTS"}

// LoginFile is the JAAS file that the JVM's options name, or else the one that is mounted as for Bitnami's image, or "".
func LoginFile(environ []string) string {
	path := cmp.Or(bitnamiFiles(environ, "kafka_jaas.conf")...)
	for _, variable := range jvmOptionVariables {
		for _, option := range strings.Fields(getenv(environ, variable)) {
			if text, ok := strings.CutPrefix(strings.Trim(option, `"'`), loginOption); ok {
				path = strings.Trim(strings.TrimPrefix(text, "="), `"'`) // == leaves out the JVM's own file
			}
		}
	}
	return path
}

// loginSource has what a JAAS file says of the listeners with SASL, as the keys
// listener.name.NAME.MECHANISM.sasl.jaas.config. Such keys win where they are set.
func loginSource(path string, sources []config.Source) (config.Source, error) {
	src := config.Source{Name: path, Lenient: true}
	values, listeners := ListenersOf(sources)
	read := sync.OnceValues(func() (map[string][]string, error) { return readLogins(path) })
	for _, l := range listeners {
		if !strings.HasPrefix(l.Protocol, "SASL_") || hasLoginKeys(values, l.Name) {
			continue
		}
		sections, err := read()
		if err != nil {
			return src, err
		}
		name := strings.ToLower(l.Name)
		entries, ok := sections[name+".KafkaServer"]
		if !ok {
			entries, ok = sections["KafkaServer"]
		}
		if !ok {
			return src, fmt.Errorf("%s has neither KafkaServer nor %s.KafkaServer, which the listener %s needs", path, name, l.Name)
		}
		for _, mechanism := range mechanismsOf(values, l.Name) {
			src.Lines = append(src.Lines, config.Line{Key: loginKey(name, mechanism), Value: loginOf(entries, auth.LoginModule(mechanism))})
		}
	}
	return src, nil
}

// bitnamiMechanisms is the default of Bitnami's image. Kafka's default is GSSAPI.
func bitnamiMechanisms() config.Source {
	return config.Source{Name: "the image", Lines: []config.Line{{Key: "sasl.enabled.mechanisms", Value: "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512"}}}
}

// strayLoginOptions warns of options that a semicolon has cut off from their login module.
func strayLoginOptions(path string) (warnings []config.Warning) {
	sections, _ := readLogins(path) // loginSource reports the errors of a file that is needed
	for _, section := range slices.Sorted(maps.Keys(sections)) {
		for _, entry := range sections[section] {
			if option, _, ok := strings.Cut(entry, "="); ok && !strings.Contains(option, " ") {
				warnings = append(warnings, config.Warning{
					Key: section, Origin: config.Origin{Level: config.StaticBroker, Source: path},
					Text: option + " and the options after it are ignored; remove the semicolon before it",
				})
			}
		}
	}
	return warnings
}

// ClientLogin is the entry of a JAAS file by which tools log in.
func ClientLogin(path, mechanism string) (string, error) {
	sections, err := readLogins(path)
	if err != nil {
		return "", err
	}
	entries := sections["KafkaClient"]
	if len(entries) == 0 {
		return "", fmt.Errorf("sasl.jaas.config is not set, and %s has no section KafkaClient", path)
	}
	return loginOf(entries, auth.LoginModule(mechanism)), nil
}

// ListenersOf looks ahead at a configuration. One with errors has no listeners; the final build reports them.
func ListenersOf(sources []config.Source) (*config.Values, []config.Listener) {
	values, _, err := config.Build(sources...)
	if err != nil {
		return nil, nil
	}
	listeners, _ := values.Listeners()
	return values, listeners
}

func loginKey(listener, mechanism string) string {
	return strings.ToLower("listener.name." + listener + "." + mechanism + ".sasl.jaas.config")
}

// hasLoginKeys reports whether a listener needs no JAAS file. The file may then be for something else, such as ZooKeeper.
func hasLoginKeys(v *config.Values, listener string) bool {
	enabled, _ := v.ForListener(listener, "sasl.enabled.mechanisms")
	for mechanism := range strings.SplitSeq(enabled, ",") {
		if _, ok := v.OfListener(listener, strings.TrimSpace(mechanism), "sasl.jaas.config"); !ok {
			return false
		}
	}
	return true
}

func readLogins(path string) (map[string][]string, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, fmt.Errorf("the JAAS file of KAFKA_OPTS: %w", err)
	}
	sections, err := parseLogins(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return sections, nil
}

// mechanismsOf are those that clients of a listener may use, and those that nodes use.
func mechanismsOf(v *config.Values, listener string) []string {
	enabled, _ := v.ForListener(listener, "sasl.enabled.mechanisms")
	names := strings.Split(enabled, ",")
	names = append(names, v.String("sasl.mechanism.inter.broker.protocol"), v.String("sasl.mechanism.controller.protocol"))
	var out []string
	for _, name := range names {
		name = strings.ToUpper(strings.TrimSpace(name))
		if auth.LoginModule(name) != "" && !slices.Contains(out, name) {
			out = append(out, name)
		}
	}
	return out
}

// loginOf finds the entry of a module. The users of SCRAM are in the metadata, so that a file
// need not have one for it.
func loginOf(entries []string, module string) string {
	for _, entry := range entries {
		if class, _, _ := strings.Cut(entry, " "); class == module {
			return entry
		}
	}
	return module + " required;"
}

// parseLogins reads a JAAS file: sections in braces, each with entries that end in a
// semicolon. It returns the entries in the form that sasl.jaas.config has.
func parseLogins(text string) (map[string][]string, error) {
	words, err := loginWords(text)
	if err != nil {
		return nil, err
	}
	sections := map[string][]string{}
	for len(words) > 0 {
		if len(words) < 2 || words[1] != "{" {
			return nil, fmt.Errorf("{ is missing behind %s", words[0])
		}
		name, rest := words[0], words[2:]
		end := slices.Index(rest, "}")
		if end < 0 {
			return nil, fmt.Errorf("} is missing at the end of %s", name)
		}
		entries := []string{}
		for body := rest[:end]; len(body) > 0; {
			last := slices.Index(body, ";")
			if last < 0 {
				return nil, fmt.Errorf("%s: ; is missing behind %s", name, body[0])
			}
			entries = append(entries, joinEntry(body[:last]))
			body = body[last+1:]
		}
		sections[strings.Trim(name, `"`)] = entries
		if words = rest[end+1:]; len(words) > 0 && words[0] == ";" {
			words = words[1:]
		}
	}
	return sections, nil
}

func joinEntry(words []string) string {
	var entry strings.Builder
	for i, word := range words {
		if i > 0 && word != "=" && words[i-1] != "=" {
			entry.WriteByte(' ')
		}
		entry.WriteString(word)
	}
	return entry.String() + ";"
}

// loginWords splits a JAAS file into its words. What is quoted keeps its quotes, comments are
// left out.
func loginWords(file string) ([]string, error) {
	var words []string
	text := file
	for {
		text = strings.TrimLeft(text, " \t\r\n\f")
		n := 0
		switch {
		case text == "":
			return words, nil
		case text[0] == '#', strings.HasPrefix(text, "//"):
			if n = strings.IndexByte(text, '\n'); n < 0 {
				return words, nil
			}
			text = text[n:]
			continue
		case strings.HasPrefix(text, "/*"):
			if n = strings.Index(text[2:], "*/"); n < 0 {
				return nil, errors.New("a comment does not end")
			}
			text = text[n+4:]
			continue
		case strings.IndexByte("{};=", text[0]) >= 0:
			n = 1
		case text[0] == '"':
			for n = 1; n < len(text) && text[n] != '"'; n++ {
				if text[n] == '\\' {
					n++
				}
			}
			if n >= len(text) {
				return nil, errors.New("a quotation mark is missing")
			}
			n++
		default:
			if n = strings.IndexAny(text, " \t\r\n\f{};=\""); n < 0 {
				n = len(text)
			}
		}
		if !utf8.ValidString(text[:n]) { // comments may have any encoding
			return nil, fmt.Errorf("line %d is not UTF-8; save the file as UTF-8", 1+strings.Count(file[:len(file)-len(text)], "\n"))
		}
		words = append(words, text[:n])
		text = text[n:]
	}
}
