package image

import (
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/textfile"
)

const (
	bitnamiMountedDir = "/bitnami/kafka/config"
	bitnamiConfigDir  = "/opt/bitnami/kafka/config"
)

// input is a row of inputs.
type input struct {
	// names are patterns of variables and of absolute paths, separated by spaces.
	names string
	// ignored is the reason in the warning. It is empty for an input that is honored, as every input about security must be.
	ignored string
	// fromFile says that NAME_FILE may name a file with the value, as in Bitnami's image.
	fromFile bool
}

// inputs has what the images of Apache, Confluent and Bitnami take beside broker settings. The first matching row counts.
// Any other KAFKA_... variable is a setting, and gets a warning if the setting is unknown. docs/reference/images.md must list all names.
var inputs = []input{
	{names: MountedFile + " " + bitnamiMountedDir + " " + bitnamiConfigDir + " " + secretsDir + " KAFKA_MOUNTED_CONF_DIR"},
	{names: "CLUSTER_ID KAFKA_CLUSTER_ID KAFKA_KRAFT_CLUSTER_ID KAFKA_ENABLE_KRAFT"},
	{names: "KAFKA_SSL_KEYSTORE_FILENAME KAFKA_SSL_KEYSTORE_CREDENTIALS KAFKA_SSL_KEY_CREDENTIALS KAFKA_SSL_TRUSTSTORE_FILENAME KAFKA_SSL_TRUSTSTORE_CREDENTIALS"},
	{names: "KAFKA_TLS_*_CLIENT_AUTH ALLOW_PLAINTEXT_LISTENER"},
	{names: "KAFKA_TLS_TYPE KAFKA_TLS_CLIENT_AUTH KAFKA_TLS_TRUSTSTORE_FILE KAFKA_CERTIFICATE_PASSWORD", fromFile: true},
	{names: "KAFKA_OPTS JAVA_TOOL_OPTIONS KAFKA_CFG_SASL_ENABLED_MECHANISMS", fromFile: true},
	{names: "KAFKA_CLIENT_USERS KAFKA_CLIENT_PASSWORDS KAFKA_CLIENT_LISTENER_NAME", fromFile: true},
	{names: "KAFKA_INTER_BROKER_USER KAFKA_INTER_BROKER_PASSWORD KAFKA_CONTROLLER_USER KAFKA_CONTROLLER_PASSWORD", fromFile: true},

	{names: "KAFKA_*_OPTS KAFKA_JMX_* JMX_PORT KAFKA_DEBUG", ignored: "gregor has no JVM, and serves its metrics at http.address"},
	{names: "KAFKA_LOG4J* KAFKA_TOOLS_LOG4J_LOGLEVEL /mnt/shared/config/*log4j* /bitnami/kafka/config/*log4j*", ignored: "gregor has no Log4j; set log.level"},
	{names: "KAFKA_*_COMMAND BROKER_ID_COMMAND /docker-entrypoint-initdb.d/*", ignored: "gregor runs no scripts; run them in the container's command"},
	{names: "KAFKA_INITIAL_CONTROLLERS KAFKA_SKIP_KRAFT_STORAGE_INIT KAFKA_KRAFT_*", ignored: "gregor formats its directories itself, and takes the controllers from its settings"},
	{names: "KAFKA_DATA_DIRS", ignored: "log.dirs names the directories"},
	{names: "KAFKA_CONFLUENT_* CONFLUENT_METRICS_* KAFKA_REST_* KAFKA_SCHEMA_REGISTRY_*", ignored: "Confluent's components do not run here"},
}

// inputOf returns the row of a variable, or nil.
func inputOf(variable string) *input {
	for i, row := range inputs {
		for pattern := range strings.FieldsSeq(row.names) {
			if matches, _ := path.Match(pattern, variable); matches || row.fromFile && variable == pattern+"_FILE" { // the patterns are valid
				return &inputs[i]
			}
		}
	}
	return nil
}

// inImage says that this is one of gregor's images. Elsewhere, Bitnami's paths and the JVM's variables may belong to a Kafka beside gregor.
func inImage(environ []string) bool { return getenv(environ, defaultPrefix+"LOG_DIR") != "" }

// ignoredInputs warns of the inputs that are present and have no effect.
func ignoredInputs(environ []string) (warnings []config.Warning) {
	if !inImage(environ) {
		return nil
	}
	warn := func(name, reason string) {
		origin := config.Origin{Level: config.StaticBroker, Source: "the container"}
		warnings = append(warnings, config.Warning{Key: name, Origin: origin, Text: "ignored, because " + reason})
	}
	for _, entry := range environ {
		name, value, _ := strings.Cut(entry, "=")
		if row := inputOf(name); row != nil && row.ignored != "" && value != "" && !isSetting(name) {
			warn(name, row.ignored)
		}
	}
	for _, name := range jvmOptionVariables {
		if slices.ContainsFunc(strings.Fields(getenv(environ, name)), func(option string) bool { return !strings.Contains(option, loginOption) }) {
			warn(name, "gregor has no JVM; only the option for a JAAS file has an effect")
		}
	}
	for _, row := range inputs {
		for pattern := range strings.FieldsSeq(row.names) {
			if row.ignored != "" && path.IsAbs(pattern) {
				files, _ := filepath.Glob(pattern) // the patterns are valid
				for _, file := range files {
					warn(file, row.ignored)
				}
			}
		}
	}
	return warnings
}

// withFileVariables replaces each variable NAME_FILE by NAME with the file's text.
func withFileVariables(environ []string) ([]string, error) {
	resolved := slices.Clone(environ)
	for _, entry := range environ {
		variable, file, _ := strings.Cut(entry, "=")
		name, isFile := strings.CutSuffix(variable, "_FILE")
		if !isFile || file == "" {
			continue
		}
		if row := inputOf(name); row == nil || !row.fromFile {
			continue
		}
		text, err := textfile.Secret(file)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", VariableSource(variable), err)
		}
		resolved = slices.DeleteFunc(resolved, func(e string) bool { return e == entry || strings.HasPrefix(e, name+"=") })
		resolved = append(resolved, name+"="+strings.TrimRight(text, "\r\n"))
	}
	return resolved, nil
}
