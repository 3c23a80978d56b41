package transfer

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf16"

	"github.com/gregor-broker/gregor/config"
)

// IdleInKafka says whether Kafka stores a listener's dynamic setting and never applies it. gregor does apply such a setting,
// so a change of the broker could open a listener, or shut its clients out.
func IdleInKafka(name string) bool {
	k := config.BrokerKeyFor(name)
	return k != nil && k.Name != name && slices.Contains([]string{"ssl.client.auth", "ssl.cipher.suites", "ssl.enabled.protocols"}, k.Name)
}

// EscapeProperty writes a value so that a parser of Java properties reads it again, whatever the encoding of the file.
func EscapeProperty(value string) string {
	var b strings.Builder
	for i, r := range value {
		switch {
		case r == '\\' || i == 0 && r == ' ':
			b.WriteString(`\` + string(r))
		case r < ' ' || r > '~':
			for _, unit := range utf16.AppendRune(nil, r) {
				fmt.Fprintf(&b, `\u%04x`, unit)
			}
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}
