package cli

import (
	"fmt"
	"os"

	"github.com/gregor-broker/gregor/config"
)

// resolve replaces the placeholders of config.providers, and librdkafka's keys.
func (s *Session) resolve(props Properties) (Properties, error) {
	source := config.Source{Name: "the client's properties"}
	for key, value := range props {
		source.Lines = append(source.Lines, config.Line{Key: key, Value: value})
	}
	sources, err := config.Providers{Environ: os.Environ(), ReadProperties: s.Properties}.Resolve(source)
	if err != nil {
		return nil, err
	}
	resolved := Properties{}
	for _, l := range sources[0].Lines {
		resolved[l.Key] = l.Value
	}
	return fromLibrdkafka(resolved)
}

// warnOfPlaceholders names a likely cause of a failed login. A placeholder that is left is no error
// by itself, as its text may be the password.
func (s *Session) warnOfPlaceholders(props Properties) {
	for _, key := range config.Unreplaced(props) {
		fmt.Fprintf(s.Err, "warning: %s has a placeholder that none of config.providers has replaced\n", key)
	}
}
