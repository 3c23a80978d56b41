package image

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/text"
)

// ReadConfig resolves what a start would use: the file, if one is named, then
// the environment, then the overrides, each stronger than the one before.
func ReadConfig(file string, overrides, environ []string) (*config.Values, []config.Warning, error) {
	environ, err := withFileVariables(environ)
	if err != nil {
		return nil, nil, err
	}
	if err := checkOneConfig(MountedConfigs(environ)); err != nil {
		return nil, nil, err
	}
	var sources []config.Source
	if file != "" {
		src, err := fileSource(file)
		if err != nil {
			return nil, nil, err
		}
		sources = append(sources, src)
	}
	values, warnings, err := BuildConfig(sources, overrides, environ)
	if err != nil {
		return nil, warnings, err
	}
	if dir := abandonedVolume(values, environ); dir != "" {
		values, warnings, err = BuildConfig(sources, append([]string{"log.dirs=" + dir}, overrides...), environ)
		warnings = append(warnings, config.Warning{Key: "log.dirs", Text: dir + " holds a broker's data; it stays in use unless KAFKA_LOG_DIRS or --override names another directory"})
	}
	return values, append(warnings, unreadConfigs(environ, file, candidateConfigs(environ, file, ScriptConfig))...), err
}

// BuildConfig puts all other sources around those of files.
func BuildConfig(files []config.Source, overrides, environ []string) (*config.Values, []config.Warning, error) {
	users, err := readUsers(environ)
	if err != nil {
		return nil, nil, err
	}
	own, err := environmentSources(environ, files)
	if err != nil {
		return nil, nil, err
	}
	sources := slices.Concat([]config.Source{defaults(environ)}, files, own)
	cli := config.Source{Name: "--override"}
	for _, o := range overrides {
		key, value, ok := strings.Cut(o, "=")
		if key = strings.TrimSpace(key); !ok || key == "" {
			return nil, nil, fmt.Errorf("--override %q is not of the form key=value", o)
		}
		cli.Lines = append(cli.Lines, config.Line{Key: key, Value: value})
	}
	if sources, err = resolveProviders(append(sources, cli), environ); err != nil {
		return nil, nil, err
	}
	restoreListenerNames(sources)
	if path := LoginFile(environ); path != "" {
		if len(users.all()) == 0 && slices.Contains(bitnamiFiles(environ, "kafka_jaas.conf"), path) {
			sources = append([]config.Source{bitnamiMechanisms()}, sources...)
		}
		logins, err := loginSource(path, sources)
		if err != nil {
			return nil, nil, err
		}
		sources = append([]config.Source{logins}, sources...)
	}
	forTLS, err := bitnamiTLS(environ, sources)
	if err != nil {
		return nil, nil, err
	}
	forUsers := users.source(sources)
	sources = append([]config.Source{forUsers, forTLS}, sources...)
	values, warnings, err := config.Build(sources...)
	if len(users.all()) > 0 && len(forUsers.Lines) == 0 {
		warnings = append(warnings, config.Warning{Key: "listeners", Text: "the environment names users, but no listener has SASL: clients are not asked for a password"})
	}
	if err != nil {
		return nil, warnings, fmt.Errorf("configuration:\n  %s", strings.ReplaceAll(err.Error(), "\n", "\n  "))
	}
	return values, slices.Concat(warnings, ignoredInputs(environ), strayLoginOptions(LoginFile(environ))), checkPlaintextAllowed(values, environ)
}

func environmentSources(environ []string, files []config.Source) (sources []config.Source, _ error) {
	secrets, err := secretProperties(secretsDir, environ)
	if err != nil {
		return nil, err
	}
	for _, p := range append(secrets, Variables(environ)...) {
		// Unlike Apache's image, Bitnami's derives no listeners, so the addresses in a file stay as narrow as they are.
		if p.Key == "listeners" && p.Name == "KAFKA_CFG_ADVERTISED_LISTENERS" && slices.ContainsFunc(files, setsListeners) {
			continue
		}
		sources = append(sources, config.Source{
			Name: VariableSource(p.Name), Lines: []config.Line{{Key: p.Key, Value: p.Value}}, Lenient: true,
		})
	}
	return sources, nil
}

func setsListeners(src config.Source) bool {
	return slices.ContainsFunc(src.Lines, func(l config.Line) bool { return l.Key == "listeners" })
}

// VariableSource is what messages call the source of a setting that an environment variable makes.
func VariableSource(name string) string { return "environment variable " + name }

func fileSource(path string) (config.Source, error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return config.Source{}, fmt.Errorf("configuration file %s does not exist", path)
	} else if err != nil {
		return config.Source{}, fmt.Errorf("configuration file: %w", err)
	}
	return ParseSource(path, data)
}

func ParseSource(path string, data []byte) (config.Source, error) {
	props, err := text.ParseProperties(data)
	if err != nil {
		return config.Source{}, fmt.Errorf("%s: %w", path, err)
	}
	src := config.Source{Name: path}
	for _, p := range props {
		src.Lines = append(src.Lines, config.Line{Key: p.Key, Value: p.Value, Line: p.Line})
	}
	return src, nil
}

// resolveProviders replaces the placeholders of config.providers.
func resolveProviders(sources []config.Source, environ []string) ([]config.Source, error) {
	return config.Providers{Environ: environ, ReadProperties: LoadProperties}.Resolve(sources...)
}

// LoadProperties reads a file in the format of Java's properties.
func LoadProperties(path string) (map[string]string, error) {
	src, err := fileSource(path)
	if err != nil {
		return nil, err
	}
	props := map[string]string{}
	for _, l := range src.Lines {
		props[l.Key] = l.Value
	}
	return props, nil
}
