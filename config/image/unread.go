package image

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/config"
)

// packagedConfigs are where other images keep their own defaults. gregor reads such a file only if the command names it.
var packagedConfigs = []string{
	"/etc/kafka/docker/server.properties", "/etc/kafka/server.properties", "/etc/kafka/kraft/server.properties",
	"/opt/kafka/config/server.properties", "/opt/kafka/config/kraft/server.properties",
	bitnamiMountedDir + "/kraft/server.properties", bitnamiConfigDir + "/kraft/server.properties",
	"/opt/bitnami/kafka/conf/server.properties",
}

// ScriptConfig is the file that the image's start scripts pass to gregor.
const ScriptConfig = "/etc/kafka/kafka.properties"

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
		return slices.Concat(packagedConfigs, saved, MountedConfigs(environ), []string{ofScripts})
	case used == ofScripts: // it is a copy of the mounted file
		return slices.Concat(packagedConfigs, saved)
	}
	return slices.Concat(packagedConfigs, saved, MountedConfigs(environ))
}

// chosenByUser says that the command's argument is a file that the user has written. The image's own files have no settings.
func chosenByUser(environ []string, argument string) bool {
	if info, err := os.Stat(argument); err == nil && !info.Mode().IsRegular() { // a pipe can be read only once
		return info.Mode()&os.ModeNamedPipe != 0
	}
	src, err := fileSource(argument)
	hidesMounted := argument == ScriptConfig && len(MountedConfigs(environ)) > 0 // the start scripts pass on a read-only file unasked
	return err == nil && len(src.Lines) > 0 && !generated(argument) && !hidesMounted
}

// howToUse says how to make gregor read a file.
func howToUse(file string) string {
	if file == MountedFile {
		return "name the file in the container's command"
	}
	return "mount the file at " + MountedFile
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

// CheckUnreadFiles fails if the broker would run without the security settings of a file that it does not read. used is the file in use,
// and ofScripts is ScriptConfig. Only a start may call it, because it archives the files that it has checked, and corrects their names
// in the warnings.
func CheckUnreadFiles(v *config.Values, environ []string, used, ofScripts string, warnings []config.Warning) error {
	if err := checkUnreadSecurity(v, environ, used, candidateConfigs(environ, used, ofScripts)); err != nil {
		return err
	}
	if used == ofScripts {
		archiveSavedConfigs(used, warnings)
	}
	return nil
}

// checkUnreadSecurity fails if an unread file protects the broker in a way that the configuration in use does not.
// It is only for the start: other commands in the container do not know which file the broker uses.
func checkUnreadSecurity(v *config.Values, environ []string, used string, candidates []string) error {
	if chosenByUser(environ, used) && !slices.Contains(MountedConfigs(environ), used) { // the other files may be for other nodes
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

// CheckAsSecureAs fails if lines that were added to ScriptConfig protect the broker in a way that v does not.
func CheckAsSecureAs(v *config.Values, added io.Reader) error {
	text, err := io.ReadAll(added)
	if err != nil {
		return err
	}
	src, err := ParseSource(ScriptConfig, text)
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
