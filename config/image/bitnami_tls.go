package image

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/textfile"
)

var clientAuthVariable = regexp.MustCompile(`^KAFKA_TLS_(?:(.+)_)?CLIENT_AUTH$`)

// clientAuthProperties translates KAFKA_TLS_CLIENT_AUTH and KAFKA_TLS_<LISTENER>_CLIENT_AUTH.
func clientAuthProperties(environ []string) (props []Variable) {
	for _, entry := range environ {
		name, value, _ := strings.Cut(entry, "=")
		if found := clientAuthVariable.FindStringSubmatch(name); found != nil && value != "" {
			key := "ssl.client.auth"
			if found[1] != "" {
				key = "listener.name." + strings.ToLower(found[1]) + "." + key
			}
			props = append(props, Variable{Name: name, Key: key, Value: value})
		}
	}
	return props
}

// bitnamiTLS has the settings that Bitnami's image derives from its variables and from the files in config/certs. They are
// weaker than all others, and name no store that the others name.
func bitnamiTLS(environ []string, others []config.Source) (config.Source, error) {
	src := config.Source{Name: "Bitnami's TLS variables and files", Lenient: true}
	mounted := func(name string) string { return cmp.Or(bitnamiFiles(environ, "certs/kafka."+name)...) }
	kind, password, trust := getenv(environ, "KAFKA_TLS_TYPE"), getenv(environ, "KAFKA_CERTIFICATE_PASSWORD"), getenv(environ, "KAFKA_TLS_TRUSTSTORE_FILE")
	if cmp.Or(kind, password, trust, mounted("keystore.jks"), mounted("keystore.pem")) == "" {
		return src, nil
	}
	v, listeners := ListenersOf(others)
	if v == nil || !inImage(environ) && !slices.ContainsFunc(listeners, func(l config.Listener) bool { return strings.HasSuffix(l.Protocol, "SSL") }) {
		return src, nil
	}
	if kind = strings.ToUpper(cmp.Or(kind, "JKS")); kind != "JKS" && kind != "PEM" {
		return src, errors.New("KAFKA_TLS_TYPE must be JKS or PEM")
	}
	set := func(key, value string) {
		if value != "" {
			src.Lines = append(src.Lines, config.Line{Key: key, Value: value})
		}
	}
	if len(MountedConfigs(environ)) == 0 { // Bitnami's image adds no default to a mounted file
		set("ssl.client.auth", "required")
	}
	set("ssl.key.password", password)
	for _, store := range []string{"ssl.keystore", "ssl.truststore"} {
		storeKind := kind
		if v.IsSet(store + ".type") {
			storeKind = v.String(store + ".type")
		}
		set(store+".type", storeKind)
		if !strings.EqualFold(storeKind, "PEM") {
			set(store+".password", password)
		}
	}
	if !v.IsSet("ssl.truststore.certificates") {
		set("ssl.truststore.location", cmp.Or(trust, mounted("truststore."+strings.ToLower(kind))))
	}
	switch {
	case v.IsSet("ssl.keystore.location") || v.IsSet("ssl.keystore.key"):
	case kind == "JKS":
		set("ssl.keystore.location", mounted("keystore.jks"))
	default:
		for _, part := range [][2]string{{"ssl.keystore.key", "keystore.key"}, {"ssl.keystore.certificate.chain", "keystore.pem"}} {
			if file := mounted(part[1]); file != "" {
				text, err := textfile.Read(file)
				if err != nil {
					return src, fmt.Errorf("KAFKA_TLS_TYPE=PEM: %w", err)
				}
				set(part[0], text)
			}
		}
	}
	return src, nil
}

// checkPlaintextAllowed honors ALLOW_PLAINTEXT_LISTENER=no, with which a broker needs at least one secured listener.
func checkPlaintextAllowed(v *config.Values, environ []string) error {
	if slices.Contains([]string{"", "yes", "true", "1"}, strings.ToLower(strings.Trim(getenv(environ, "ALLOW_PLAINTEXT_LISTENER"), `"' `))) {
		return nil
	}
	listeners, err := v.Listeners()
	if err == nil && !slices.ContainsFunc(listeners, func(l config.Listener) bool { return l.Protocol != "PLAINTEXT" }) {
		return errors.New("ALLOW_PLAINTEXT_LISTENER is not yes, but no listener has TLS or SASL")
	}
	return err
}
