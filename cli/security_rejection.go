package cli

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/gregor-broker/gregor/internal/tokensource"
)

// tokenExchange says where the reason for a rejected token is. kgo would pass on only the broker's {"status":"invalid_token"}.
type tokenExchange struct{ sasl.Session }

// Challenge implements sasl.Session. In OAUTHBEARER, only a rejection has content (RFC 7628, section 3.2.2).
func (e tokenExchange) Challenge(response []byte) (bool, []byte, error) {
	if len(response) > 0 {
		return false, nil, fmt.Errorf("%w: %w: %.200s", tokensource.ErrRejected, kerr.SaslAuthenticationFailed, response)
	}
	return e.Session.Challenge(response)
}
