package config

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/internal/textfile"
)

// Providers replaces placeholders like ${file:/run/secrets.properties:password} as Kafka's
// configuration providers do (KIP-297, KIP-421). It is used for the configuration sources at startup
// and for the files of tools. Values that clients set are never resolved (CVE-2024-31141).
//
// Kafka leaves a placeholder that it cannot resolve unchanged, so a text that is easy to guess
// becomes the password. Here an unresolved placeholder is an error.
type Providers struct {
	// Environ is the environment, as os.Environ returns it.
	Environ []string
	// ReadProperties reads a Java properties file.
	ReadProperties func(path string) (map[string]string, error)
}

const (
	providersKey      = "config.providers"
	envProvider       = "org.apache.kafka.common.config.provider.EnvVarConfigProvider"
	fileProvider      = "org.apache.kafka.common.config.provider.FileConfigProvider"
	directoryProvider = "org.apache.kafka.common.config.provider.DirectoryConfigProvider"
)

// placeholder is ${provider:key} or ${provider:path:key}.
var placeholder = regexp.MustCompile(`\$\{([^}:]*):(?:([^}:]*):)?([^}]*)\}`)

// usualProviders are names that mean a provider even where config.providers lacks them.
var usualProviders = map[string]string{"env": envProvider, "file": fileProvider, "dir": directoryProvider, "directory": directoryProvider}

// provider is one of config.providers, with its parameters.
type provider struct {
	Providers
	class        string
	allowedPaths []string
	allowedNames string
}

// Resolve returns the sources with their placeholders replaced. Its errors are LineErrors.
func (p Providers) Resolve(sources ...Source) ([]Source, error) {
	last := map[string]setting{}
	for _, s := range sources {
		for _, l := range s.Lines {
			last[strings.TrimSpace(l.Key)] = setting{Value{Raw: l.Value}, Origin{Level: StaticBroker, Source: s.Name, Line: l.Line}}
		}
	}
	declared, err := p.declared(last)
	if err != nil {
		return nil, err
	}
	var errs []error
	resolved := slices.Clone(sources)
	for i, s := range sources {
		resolved[i].Lines = nil
		for _, l := range s.Lines {
			name := strings.TrimSpace(l.Key)
			if placeholder.MatchString(l.Value) && last[name].value.Raw != l.Value {
				continue // a later line wins, so this one's secret need not exist
			}
			if l.Value, err = replacePlaceholders(l.Value, declared); err != nil {
				errs = append(errs, &LineError{Origin: last[name].origin, Key: name, Err: err})
			}
			resolved[i].Lines = append(resolved[i].Lines, l)
		}
	}
	return resolved, errors.Join(errs...)
}

func (p Providers) declared(last map[string]setting) (map[string]*provider, error) {
	get := func(key string) string {
		text, _ := unquoted(last[key].value.Raw)
		return strings.TrimSpace(text)
	}
	declared := map[string]*provider{}
	for _, name := range commaSeparated(get(providersKey)) {
		prefix := providersKey + "." + name
		class := get(prefix + ".class")
		if class != "" && class != envProvider && class != fileProvider && class != directoryProvider {
			return nil, &LineError{Origin: last[providersKey].origin, Key: prefix + ".class", Err: fmt.Errorf(
				"is %q, and has to be one of the providers that are built in: %s, %s or %s", class, envProvider, fileProvider, directoryProvider)}
		}
		declared[name] = &provider{p, class, commaSeparated(get(prefix + ".param.allowed.paths")), get(prefix + ".param.allowlist.pattern")}
	}
	return declared, nil
}

func commaSeparated(list string) (items []string) {
	for item := range strings.SplitSeq(list, ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}

// replacePlaceholders does not look into what it has put in. It leaves the placeholders of
// other providers to checkPlaceholders.
func replacePlaceholders(text string, declared map[string]*provider) (string, error) {
	var errs []error
	text = placeholder.ReplaceAllStringFunc(text, func(whole string) string {
		parts := placeholder.FindStringSubmatch(whole)
		p := declared[parts[1]]
		if p == nil {
			return whole
		}
		value, err := p.get(parts[2], parts[3])
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", whole, err))
		}
		return value
	})
	return text, errors.Join(errs...)
}

func (p *provider) get(path, key string) (string, error) {
	switch {
	case p.class == "": // as in Kafka, that does no harm while nothing refers to the provider
		return "", errors.New("the provider has no class: set " + providersKey + ".NAME.class")
	case p.class == envProvider && path == "":
		return p.variable(key)
	case p.class == envProvider:
		return "", errors.New("the provider takes the name of a variable, and no path")
	case path == "":
		return "", errors.New("the provider needs a path and a key, with a colon between them")
	case !p.allows(path):
		return "", errors.New("the path is not among the provider's allowed.paths")
	case p.class == directoryProvider:
		return fileIn(path, key)
	}
	properties, err := p.ReadProperties(path)
	value, found := properties[key]
	if err == nil && !found {
		err = errors.New("the file has no such key")
	}
	return value, err
}

func (p *provider) variable(name string) (string, error) {
	if p.allowedNames != "" {
		if allowed, err := regexp.MatchString("^(?:"+p.allowedNames+")$", name); err != nil {
			return "", fmt.Errorf("allowlist.pattern: %w", err)
		} else if !allowed {
			return "", errors.New("the variable does not match the provider's allowlist.pattern")
		}
	}
	for _, assignment := range p.Environ {
		if variable, value, _ := strings.Cut(assignment, "="); variable == name {
			return value, nil
		}
	}
	return "", errors.New("the variable is not set")
}

func (p *provider) allows(path string) bool {
	return len(p.allowedPaths) == 0 || slices.ContainsFunc(p.allowedPaths, func(allowed string) bool {
		below, err := filepath.Rel(allowed, path)
		return err == nil && filepath.IsLocal(below)
	})
}

// fileIn returns the text of a file, without the byte order mark and the last line end that
// editors add.
func fileIn(dir, name string) (string, error) {
	if name != filepath.Base(name) {
		return "", errors.New("the key has to be the name of a file in the directory")
	}
	content, err := textfile.Secret(filepath.Join(dir, name))
	return strings.TrimRight(content, " \t\r\n"), err
}

// checkPlaceholders refuses values in which the placeholder of a provider is left. Where providers
// are in use, any name counts: it may be mistyped.
func (b *builder) checkPlaceholders() {
	inUse := len(b.set[providersKey].value.list) > 0
	for _, key := range sortedKeys(b.set) {
		for _, parts := range placeholder.FindAllStringSubmatch(b.set[key].value.Raw, -1) {
			name, class := parts[1], usualProviders[parts[1]]
			err := errors.New("has a placeholder that none of " + providersKey + " has replaced")
			if class != "" {
				err = fmt.Errorf("%w: add %s there, and set %s.%s.class=%s", err, name, providersKey, name, class)
			}
			if inUse || class != "" {
				b.errs = append(b.errs, &LineError{Origin: b.set[key].origin, Key: key, Err: err})
				break
			}
		}
	}
}

// Unreplaced returns the keys of a tool's resolved properties whose values still contain a configuration
// provider's placeholder.
func Unreplaced(props map[string]string) (keys []string) {
	meant := func(parts []string) bool { return props[providersKey] != "" || usualProviders[parts[1]] != "" }
	for _, key := range sortedKeys(props) {
		if slices.ContainsFunc(placeholder.FindAllStringSubmatch(props[key], -1), meant) {
			keys = append(keys, key)
		}
	}
	return keys
}

// HasPlaceholder reports whether a dynamic value looks like a configuration provider's placeholder. In a
// password, any provider name matches, because another node may have providers that this node lacks.
func (v *Values) HasPlaceholder(key, value string) bool {
	k := BrokerKeyFor(key)
	anyName := k != nil && k.Type == TypePassword
	return slices.ContainsFunc(placeholder.FindAllStringSubmatch(value, -1), func(parts []string) bool {
		return anyName || usualProviders[parts[1]] != "" || slices.Contains(v.List(providersKey), parts[1])
	})
}
