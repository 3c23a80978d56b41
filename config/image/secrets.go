package image

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/internal/textfile"
)

// secretsDir is where images of Kafka expect key stores and the files with their passwords.
const secretsDir = "/etc/kafka/secrets"

// secretVariables are those of the images that name a file in secretsDir. That of a password
// has it as its text.
var secretVariables = []struct {
	variable, key string
	isPassword    bool
}{
	{"KAFKA_SSL_KEYSTORE_FILENAME", "ssl.keystore.location", false},
	{"KAFKA_SSL_KEYSTORE_CREDENTIALS", "ssl.keystore.password", true},
	{"KAFKA_SSL_KEY_CREDENTIALS", "ssl.key.password", true},
	{"KAFKA_SSL_TRUSTSTORE_FILENAME", "ssl.truststore.location", false},
	{"KAFKA_SSL_TRUSTSTORE_CREDENTIALS", "ssl.truststore.password", true},
}

// secretProperties are the keys that stand behind such variables.
func secretProperties(dir string, environ []string) ([]Variable, error) {
	var props []Variable
	named := Variables(environ)
	for _, s := range secretVariables {
		if slices.ContainsFunc(named, func(p Variable) bool { return p.Key == s.key }) {
			continue // the key's own variable wins, so the file need not exist
		}
		for _, entry := range environ {
			name, file, _ := strings.Cut(entry, "=")
			if name != s.variable || file == "" {
				continue
			}
			if !filepath.IsAbs(file) {
				file = filepath.Join(dir, file)
			}
			p := Variable{Name: name, Key: s.key, Value: file}
			if s.isPassword {
				text, err := textfile.Secret(file)
				if err != nil {
					return nil, fmt.Errorf("environment variable %s: %w", name, err)
				}
				p.Value = strings.TrimRight(text, "\r\n")
			}
			props = append(props, p)
		}
	}
	return props, nil
}
