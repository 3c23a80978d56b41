package image

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
)

// Variable is a broker key given by an environment variable.
type Variable struct {
	Name, Key, Value string
}

// Variables translates KAFKA_... variables (environ as os.Environ gives
// it) into broker keys in the form of the apache/kafka image: lower case, _
// becomes a dot, __ an underscore, ___ a dash. KAFKA_CFG_..., the form of the
// bitnami image, is accepted too. What an image or an orchestrator puts into
// the environment without meaning a broker key is left out. Of two variables
// for one key, the later in the result wins.
func Variables(environ []string) []Variable {
	var props []Variable
	for _, entry := range environ {
		name, value, _ := strings.Cut(entry, "=")
		rest, ok := strings.CutPrefix(name, "KAFKA_")
		if !ok || rest == "" || !meantAsKey(rest, value) {
			continue
		}
		rest = strings.TrimPrefix(rest, "CFG_")
		props = append(props, Variable{Name: name, Key: envKey(rest), Value: envValue(envKey(rest), value)})
	}
	slices.SortFunc(props, func(a, b Variable) int { return strings.Compare(a.Name, b.Name) })
	return withDerivedListeners(append(clientAuthProperties(environ), props...))
}

// envKey turns the part after the prefix into a key.
func envKey(s string) string {
	s = strings.ToLower(s)
	s = strings.ReplaceAll(s, "_", ".")
	s = strings.ReplaceAll(s, "...", "-")
	return strings.ReplaceAll(s, "..", "_")
}

// restoreListenerNames repairs the keys in which envKey has split the name of a listener such as SASL_SSL.
// They would be unknown, and the listener would lack its security settings. A key that is valid for a listener stays as it is.
func restoreListenerNames(sources []config.Source) {
	v, _ := ListenersOf(sources)
	if v == nil {
		return
	}
	var prefixes []string
	for name := range protocolsByListener(v.String("listener.security.protocol.map")) {
		prefixes = append(prefixes, "listener.name."+strings.ToLower(name)+".")
	}
	slices.Sort(prefixes)
	valid := func(key string) bool {
		return config.BrokerKeyFor(key) != nil && slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
	}
	for _, prefix := range prefixes {
		split := strings.NewReplacer("_", ".", "-", ".").Replace(prefix)
		for _, src := range sources {
			for i, line := range src.Lines {
				if rest, ok := strings.CutPrefix(line.Key, split); ok && strings.HasPrefix(src.Name, VariableSource("")) && !valid(line.Key) && valid(prefix+rest) {
					src.Lines[i].Key = prefix + rest
				}
			}
		}
	}
}

// protocolsByListener reads a listener.security.protocol.map, in upper case.
func protocolsByListener(text string) map[string]string {
	protocols := map[string]string{}
	for entry := range strings.SplitSeq(strings.ToUpper(text), ",") {
		name, protocol, _ := strings.Cut(entry, ":")
		protocols[strings.TrimSpace(name)] = strings.TrimSpace(protocol)
	}
	return protocols
}

var lineContinuation = regexp.MustCompile(`\\\r?\n[ \t]*`)

// envValue undoes the escapes that people write because images of Kafka paste variables into a
// properties file. Other backslashes stay, as passwords and paths have them.
func envValue(key, value string) string {
	value = lineContinuation.ReplaceAllString(value, "")
	namesPrincipals := key == "super.users" || strings.HasSuffix(key, "ssl.principal.mapping.rules")
	switch {
	case strings.Contains(value, "-----BEGIN "):
		return strings.NewReplacer(`\n`, "\n", `\r`, "\r").Replace(value)
	case namesPrincipals && strings.Count(value, `\`) == 2*strings.Count(value, `\\`):
		return strings.ReplaceAll(value, `\\`, `\`)
	}
	return value
}

// isSetting says that a variable names a known broker key, whatever pattern of inputs it matches.
func isSetting(variable string) bool {
	rest, ok := strings.CutPrefix(variable, "KAFKA_")
	return ok && config.BrokerKey(envKey(strings.TrimPrefix(rest, "CFG_"))) != nil
}

// meantAsKey tells broker keys from the other variables that begin with KAFKA_: those of inputs, those that
// describe an image, and those that Kubernetes injects for a service named "kafka". gregor's own keys are always meant.
func meantAsKey(rest, value string) bool {
	if k := config.BrokerKey(envKey(rest)); k != nil && k.Own {
		return true
	}
	switch rest {
	case "VERSION", "HOME", "MODE", "SCALA_VERSION", "SERVICE_HOST", "SERVICE_PORT", "PORT":
		return false
	}
	if name := "KAFKA_" + rest; inputOf(name) != nil && !isSetting(name) || strings.HasPrefix(rest, "SERVICE_PORT_") || strings.HasPrefix(rest, "PORT_") {
		return false
	}
	return !strings.HasPrefix(value, "tcp://") && !strings.HasPrefix(value, "udp://")
}

// withDerivedListeners gives listeners where only advertised.listeners are
// set, with every host replaced by 0.0.0.0, as the apache/kafka image does.
func withDerivedListeners(props []Variable) []Variable {
	var advertised *Variable
	for i := range props {
		switch props[i].Key {
		case "listeners":
			return props
		case "advertised.listeners":
			advertised = &props[i]
		}
	}
	if advertised == nil {
		return props
	}
	var listeners []string
	for _, l := range strings.Split(advertised.Value, ",") {
		name, address, ok := strings.Cut(strings.TrimSpace(l), "://")
		colon := strings.LastIndexByte(address, ':')
		if !ok || colon < 0 {
			continue
		}
		listeners = append(listeners, name+"://0.0.0.0"+address[colon:])
	}
	if len(listeners) == 0 {
		return props
	}
	return append(props, Variable{Name: advertised.Name, Key: "listeners", Value: strings.Join(listeners, ",")})
}

// getenv is os.Getenv for a given environment.
func getenv(environ []string, name string) (value string) {
	for _, entry := range environ {
		if text, ok := strings.CutPrefix(entry, name+"="); ok {
			value = text
		}
	}
	return value
}

// ClusterID is the id for a new cluster, under any of the names that images of Kafka have for it.
// Apache's image reads only CLUSTER_ID, so compose files that work have any text in the others.
func ClusterID(environ []string) (id string, warnings []config.Warning) {
	id = strings.TrimSpace(getenv(environ, "CLUSTER_ID"))
	for _, name := range []string{"KAFKA_CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID"} {
		text := strings.TrimSpace(getenv(environ, name))
		if _, err := metadata.ParseID(text); err == nil {
			id = cmp.Or(id, text)
		} else if text != "" {
			warnings = append(warnings, config.Warning{Key: name, Text: "ignored, because it is not an id as gregor random-uuid makes one; to name a new cluster, set CLUSTER_ID"})
		}
	}
	return id, warnings
}
