package tokensource

import (
	"encoding/base64"
	"encoding/json"
	"strings"
	"time"
)

// expiryOf reads the claim exp of a JWT without verifying the token. It returns the zero time for any other token.
func expiryOf(token string) time.Time {
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		return time.Time{}
	}
	var claims struct {
		Seconds float64 `json:"exp"`
	}
	const maxSeconds = 1 << 40
	payload, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil || json.Unmarshal(payload, &claims) != nil || claims.Seconds <= 0 || claims.Seconds > maxSeconds {
		return time.Time{}
	}
	return time.UnixMilli(int64(claims.Seconds * 1000))
}
