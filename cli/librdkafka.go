package cli

import (
	"cmp"
	"fmt"
	"maps"
	"strings"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/internal/textfile"
)

// fromLibrdkafka returns properties in which librdkafka's keys for TLS and SASL are replaced by those of the Java client, so
// that a file of kcat works. A key of the Java client that is set wins.
func fromLibrdkafka(original Properties) (Properties, error) {
	props := maps.Clone(original)
	take := func(key string) string {
		defer delete(props, key)
		return props[key]
	}
	if mechanism := take("sasl.mechanisms"); mechanism != "" {
		props["sasl.mechanism"] = cmp.Or(props["sasl.mechanism"], mechanism)
	}
	module := auth.LoginModule(strings.ToUpper(strings.TrimSpace(props["sasl.mechanism"])))
	if module != "" && props["sasl.username"] != "" && props["sasl.password"] != "" && props["sasl.jaas.config"] == "" {
		escape := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`).Replace
		props["sasl.jaas.config"] = fmt.Sprintf(`%s required username="%s" password="%s";`, module, escape(take("sasl.username")), escape(take("sasl.password")))
	}
	for _, pem := range []struct{ file, store, text string }{
		{"ssl.ca.location", "ssl.truststore", "ssl.truststore.certificates"},
		{"ssl.certificate.location", "ssl.keystore", "ssl.keystore.certificate.chain"},
		{"ssl.key.location", "ssl.keystore", "ssl.keystore.key"},
	} {
		path := strings.TrimSpace(take(pem.file))
		if path == "" || path == "probe" || props[pem.text] != "" || props[pem.store+".location"] != "" { // "probe" asks for the system's CAs
			continue
		}
		content, err := textfile.Read(path)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", pem.file, err)
		}
		props[pem.store+".type"], props[pem.text] = "PEM", content
	}
	return props, nil
}
