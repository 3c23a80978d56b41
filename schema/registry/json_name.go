package registry

import "strings"

// DefaultJSONName is the name that a Protobuf field has in JSON unless it says otherwise: orderId for order_id.
func DefaultJSONName(name string) string {
	var b strings.Builder
	upper := false
	for _, c := range name {
		switch {
		case c == '_':
			upper = true
			continue
		case upper && 'a' <= c && c <= 'z':
			c -= 'a' - 'A'
		}
		upper = false
		b.WriteRune(c)
	}
	return b.String()
}
