package main

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"os"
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

// imageInput is a row of imageInputs.
type imageInput struct {
	// names are patterns of variables and of absolute paths, separated by spaces.
	names string
	// ignored is the reason in the warning. It is empty for an input that is honored, as every input about security must be.
	ignored string
	// fromFile says that NAME_FILE may name a file with the value, as in Bitnami's image.
	fromFile bool
}

// imageInputs has what the images of Apache, Confluent and Bitnami take beside broker settings. The first matching row counts.
// Any other KAFKA_... variable is a setting, and gets a warning if the setting is unknown. docs/reference/images.md must list all names.
var imageInputs = []imageInput{
	{names: mountedFile + " " + bitnamiMountedDir + " " + bitnamiConfigDir + " " + secretsDir + " KAFKA_MOUNTED_CONF_DIR"},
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

// imageInputOf returns the row of a variable, or nil.
func imageInputOf(variable string) *imageInput {
	for i, row := range imageInputs {
		for pattern := range strings.FieldsSeq(row.names) {
			if matches, _ := path.Match(pattern, variable); matches || row.fromFile && variable == pattern+"_FILE" { // the patterns are valid
				return &imageInputs[i]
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
		if row := imageInputOf(name); row != nil && row.ignored != "" && value != "" && !isSetting(name) {
			warn(name, row.ignored)
		}
	}
	for _, name := range jvmOptionVariables {
		if slices.ContainsFunc(strings.Fields(getenv(environ, name)), func(option string) bool { return !strings.Contains(option, loginOption) }) {
			warn(name, "gregor has no JVM; only the option for a JAAS file has an effect")
		}
	}
	for _, row := range imageInputs {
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
		if row := imageInputOf(name); row == nil || !row.fromFile {
			continue
		}
		text, err := textfile.Secret(file)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", variableSource(variable), err)
		}
		resolved = slices.DeleteFunc(resolved, func(e string) bool { return e == entry || strings.HasPrefix(e, name+"=") })
		resolved = append(resolved, name+"="+strings.TrimRight(text, "\r\n"))
	}
	return resolved, nil
}

// bitnamiFiles returns the mounted files with a name, the stronger one first.
func bitnamiFiles(environ []string, name string) (files []string) {
	if !inImage(environ) {
		return nil
	}
	for _, dir := range []string{cmp.Or(getenv(environ, "KAFKA_MOUNTED_CONF_DIR"), bitnamiMountedDir), bitnamiConfigDir} {
		if file := ifMounted(filepath.Join(dir, name)); file != "" {
			files = append(files, file)
		}
	}
	return files
}

// mountedConfigs returns the mounted configuration files. An empty file does not count.
func mountedConfigs(environ []string) []string {
	return slices.DeleteFunc(append([]string{ifMounted(mountedFile)}, bitnamiFiles(environ, "server.properties")...), func(file string) bool {
		info, err := os.Stat(file)
		return file == "" || err == nil && info.Mode().IsRegular() && info.Size() == 0
	})
}

// checkOneConfig fails if the first file hides another, whose security settings would be lost.
func checkOneConfig(files []string) error {
	for i := 1; i < len(files); i++ {
		used, _ := os.ReadFile(files[0]) // if that fails, the files differ
		if other, err := os.ReadFile(files[i]); err != nil || !bytes.Equal(used, other) {
			return fmt.Errorf("both %s and %s are mounted; keep one of them", files[0], files[i])
		}
	}
	return nil
}

// packagedConfigs are where other images keep their own defaults. gregor reads such a file only if the command names it.
var packagedConfigs = []string{
	"/etc/kafka/docker/server.properties", "/etc/kafka/server.properties", "/etc/kafka/kraft/server.properties",
	"/opt/kafka/config/server.properties", "/opt/kafka/config/kraft/server.properties",
	bitnamiMountedDir + "/kraft/server.properties", bitnamiConfigDir + "/kraft/server.properties",
	"/opt/bitnami/kafka/conf/server.properties",
}

// scriptConfig is the file that the image's start scripts pass to gregor.
const scriptConfig = "/etc/kafka/kafka.properties"

// generated says that the image's configure script has written the file. Other scripts may have appended to it.
func generated(file string) bool {
	text, _ := os.ReadFile(file) // that script writes no unreadable file
	return bytes.Contains(text, []byte("\n# Generated at each start, checksum "))
}

// savedConfigs has the lines that others had added to a file before the configure script generated it again.
func savedConfigs(file string) []string {
	saved, _ := filepath.Glob(file + ".saved-*") // an invalid pattern matches nothing
	return saved
}

// archiveSavedConfigs follows a successful checkUnreadSecurity, so that saved files neither pile up nor stop a later change of the
// security settings. It corrects their names in the warnings.
func archiveSavedConfigs(used string, warnings []config.Warning) {
	for _, file := range savedConfigs(used) {
		if !generated(used) || os.Rename(file, used+".bak") != nil { // the next start checks the file again
			continue
		}
		if i := slices.IndexFunc(warnings, func(w config.Warning) bool { return w.Key == file }); i >= 0 {
			warnings[i].Key = used + ".bak"
		}
	}
}

// candidateConfigs returns the paths at which the user may have put settings that the file in use lacks.
func candidateConfigs(environ []string, used, ofScripts string) []string {
	if !inImage(environ) {
		return nil
	}
	saved := savedConfigs(ofScripts)
	switch {
	case !generated(ofScripts):
		return slices.Concat(packagedConfigs, saved, mountedConfigs(environ), []string{ofScripts})
	case used == ofScripts: // it is a copy of the mounted file
		return slices.Concat(packagedConfigs, saved)
	}
	return slices.Concat(packagedConfigs, saved, mountedConfigs(environ))
}

// chosenByUser says that the command's argument is a file that the user has written. The image's own files have no settings.
func chosenByUser(environ []string, argument string) bool {
	if info, err := os.Stat(argument); err == nil && !info.Mode().IsRegular() { // a pipe can be read only once
		return info.Mode()&os.ModeNamedPipe != 0
	}
	src, err := fileSource(argument)
	hidesMounted := argument == scriptConfig && len(mountedConfigs(environ)) > 0 // the start scripts pass on a read-only file unasked
	return err == nil && len(src.Lines) > 0 && !generated(argument) && !hidesMounted
}

// howToUse says how to make gregor read a file.
func howToUse(file string) string {
	if file == mountedFile {
		return "name the file in the container's command"
	}
	return "mount the file at " + mountedFile
}

// unreadConfigs warns of the candidates that have settings or cannot be read, and differ from the file in use.
func unreadConfigs(environ []string, used string, candidates []string) (warnings []config.Warning) {
	if !inImage(environ) {
		return nil
	}
	for _, file := range candidates {
		if info, err := os.Stat(file); err == nil && info.IsDir() { // Docker mounts a directory in place of a missing file
			continue
		}
		if src, err := fileSource(file); (len(src.Lines) > 0 || err != nil && ifMounted(file) != "") && checkOneConfig([]string{used, file}) != nil {
			warnings = append(warnings, config.Warning{
				Key: file, Origin: config.Origin{Level: config.StaticBroker, Source: "the container"},
				Text: "ignored; " + howToUse(file),
			})
		}
	}
	return warnings
}

// checkUnreadSecurity fails if an unread file protects the broker in a way that the configuration in use does not.
// It is only for the start: other commands in the container do not know which file the broker uses.
func checkUnreadSecurity(v *config.Values, environ []string, used string, candidates []string) error {
	if chosenByUser(environ, used) && !slices.Contains(mountedConfigs(environ), used) { // the other files may be for other nodes
		return nil
	}
	for _, unread := range unreadConfigs(environ, used, candidates) {
		src, err := fileSource(unread.Key)
		if err != nil {
			return err
		}
		if lost := lostProtection(v, src); lost != "" {
			return fmt.Errorf("%s is not read, and the broker would run without its %s; %s, or remove it", src.Name, lost, howToUse(src.Name))
		}
	}
	return nil
}

// checkAsSecureAs fails if lines that were added to scriptConfig protect the broker in a way that v does not.
func checkAsSecureAs(v *config.Values, added io.Reader) error {
	text, err := io.ReadAll(added)
	if err != nil {
		return err
	}
	src, err := parseSource(scriptConfig, text)
	if err != nil {
		return err
	}
	if lost := lostProtection(v, src); lost != "" {
		return fmt.Errorf("%s is not overwritten, because the broker would run without its %s", src.Name, lost)
	}
	return nil
}

// lostProtection names a security setting that the file has and v lacks, if any. The file need not be a valid configuration.
func lostProtection(v *config.Values, file config.Source) string {
	inUse, inFile := map[string]string{}, map[string]string{}
	for _, s := range v.All() {
		inUse[s.Name] = s.Value.Raw
	}
	for _, line := range file.Lines {
		inFile[line.Key] = strings.TrimSpace(line.Value)
	}
	for key, value := range inFile {
		if key == "authorizer.class.name" && value != "" && inUse[key] == "" ||
			strings.HasSuffix(key, "ssl.client.auth") && strings.EqualFold(value, "required") && !strings.EqualFold(inUse[key], value) {
			return key
		}
	}
	const protocolMap = "listener.security.protocol.map"
	if inFile["listeners"] == "" && inFile[protocolMap] == "" {
		return ""
	}
	listeners, _ := v.Listeners() // v is valid
	// The file may have only one of the two settings, and rely on a variable for the other.
	protocols := protocolsByListener(cmp.Or(inFile[protocolMap], inUse[protocolMap]))
	for entry := range strings.SplitSeq(strings.ToUpper(cmp.Or(inFile["listeners"], inUse["listeners"])), ",") {
		name, _, _ := strings.Cut(strings.TrimSpace(entry), ":")
		for _, protection := range []string{"SASL", "SSL"} {
			has := func(l config.Listener) bool { return strings.Contains(l.Protocol, protection) }
			if strings.Contains(cmp.Or(protocols[name], name), protection) && !slices.ContainsFunc(listeners, has) {
				return protection + " listener"
			}
		}
	}
	return ""
}
