package cli

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/internal/text"
)

// knownKeys are the client properties with which other keys are compared. ssl.crl.location has no effect, but is no misspelling either.
var knownKeys = slices.Concat(effectiveKeys, strings.Fields(`buffer.memory default.api.timeout.ms transactional.id config.providers
	sasl.jaas.config sasl.mechanism sasl.mechanisms sasl.password sasl.username sasl.oauthbearer.token.endpoint.url
	ssl.ca.location ssl.certificate.location ssl.crl.location ssl.endpoint.identification.algorithm ssl.key.location ssl.key.password
	ssl.keystore.certificate.chain ssl.keystore.key ssl.keystore.location ssl.keystore.password ssl.keystore.type
	ssl.truststore.certificates ssl.truststore.location ssl.truststore.password ssl.truststore.type`))

// tidy trims values as Kafka's clients do. It leaves other keys alone, because a space may be the value of a formatter's key.separator.
func (s *Session) tidy(path string, props Properties) {
	for _, key := range slices.Sorted(maps.Keys(props)) {
		known := slices.Contains(knownKeys, key)
		if meant := similarKey(key); !known && meant != "" {
			s.warnOfFile(path, fmt.Sprintf("%q has no effect; did you mean %s?", key, meant))
		}
		if !known && !HasEffect(key) || isPassword(key) {
			continue
		}
		props[key] = strings.TrimFunc(props[key], func(r rune) bool { return r <= ' ' }) // Java's String.trim
	}
}

func (s *Session) warnOfFile(path, text string) {
	if s.Err != nil {
		fmt.Fprintf(s.Err, "warning: %s: %s\n", path, text)
	}
}

func isPassword(key string) bool {
	return slices.ContainsFunc([]string{".password", ".passphrase", ".secret", ".user.info"}, func(end string) bool { return strings.HasSuffix(key, end) })
}

// similarKey returns the known key that differs by at most two letters, or "". Applications' files have many keys that the commands do not
// read, and those keys deserve no warning.
func similarKey(key string) (meant string) {
	plain := text.PlainName(key)
	least := min(2, len(plain)/3) + 1
	for _, known := range knownKeys {
		if distance := text.Distance(plain, known, least); distance < least {
			meant, least = known, distance
		}
	}
	return meant
}
