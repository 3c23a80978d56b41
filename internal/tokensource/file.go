package tokensource

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/internal/textfile"
)

// maxFileBytes is the default of sasl.server.max.receive.size.
const maxFileBytes = 512 << 10

// tokenFile is the path of a file that another program keeps current, so each authentication reads the file again.
type tokenFile string

func (path tokenFile) read(context.Context) (string, error) {
	content, err := textfile.Secret(string(path))
	if err != nil {
		return "", err
	}
	token := strings.TrimSpace(content)
	switch {
	case len(content) > maxFileBytes:
		return "", fmt.Errorf("the file is larger than %d bytes", maxFileBytes)
	case token == "":
		return "", errors.New("the file is empty")
	case strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' || r == '"' }):
		return "", errors.New("the file must contain only the token: on one line, and without JSON, quotes or the word Bearer")
	}
	if expiry := expiryOf(token); !expiry.IsZero() && !time.Now().Before(expiry) { // a broker would not tell the reason
		return "", fmt.Errorf("the token expired at %s, so save a new token in the file", expiry.UTC().Format(time.RFC3339))
	}
	return token, nil
}
