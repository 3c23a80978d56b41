package secure

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"strings"

	"github.com/rs/zerolog"
)

func takeKeyStore(to, from *tlsSettings) {
	to.keyType, to.keyLocation, to.keyFile, to.keyText, to.chainText = from.keyType, from.keyLocation, from.keyFile, from.keyText, from.chainText
	to.storePassword, to.keyPassword = from.storePassword, from.keyPassword
}

func takeTrustStore(to, from *tlsSettings) {
	to.trustType, to.trustLocation, to.trustFile, to.trustText = from.trustType, from.trustLocation, from.trustFile, from.trustText
	to.trustPassword = from.trustPassword
}

const trustStoreKeys = "ssl.truststore.*"

// settingParts are the settings that can hold without the others, each after those that it may need.
var settingParts = []struct {
	keys string
	take func(to, from *tlsSettings)
}{
	{"ssl.keystore.*", takeKeyStore},
	{trustStoreKeys, takeTrustStore},
	{"ssl.enabled.protocols", func(to, from *tlsSettings) { to.protocols = from.protocols }},
	{"ssl.cipher.suites", func(to, from *tlsSettings) { to.suites = from.suites }},
	{"ssl.endpoint.identification.algorithm", func(to, from *tlsSettings) { to.identification = from.identification }},
	{"ssl.client.auth", func(to, from *tlsSettings) { to.clientAuth = from.clientAuth }},
}

// takeUpParts takes up what works of settings that were refused as a whole. It is for the start.
// A running listener keeps what it had, but a starting one has only the node's file. A key store that
// is gone must not take a dynamic ssl.client.auth with it.
func (t *TLS) takeUpParts(log zerolog.Logger) error {
	t.renewing.Lock()
	defer t.renewing.Unlock()
	if t.retryAt.IsZero() {
		return nil
	}
	try := func(takes ...func(to, from *tlsSettings)) error {
		s := t.now.Load().settings
		for _, take := range takes {
			take(&s, &t.tried)
		}
		if s == t.now.Load().settings {
			return nil
		}
		c, err := t.successor(s)
		if err == nil {
			t.now.Store(c)
		}
		return err
	}
	_ = try(takeKeyStore, takeTrustStore) // the stores of a new authority only work together; the loop tells what is wrong
	var last, trustErr error
	for _, part := range settingParts {
		if last = try(part.take); part.keys == trustStoreKeys {
			trustErr = last
		} else if last != nil {
			log.Error().Err(last).Str("listener", t.listener).Str("key", part.keys).Msg("a dynamic TLS setting does not work; using the node's static setting")
		}
	}
	if trustErr != nil {
		t.trustNoClient()
		log.Error().Err(trustErr).Str("listener", t.listener).Str("key", trustStoreKeys).
			Msg("the dynamic trust store does not work; the listener accepts no client certificate until the store is repaired or set again")
	}
	if strings.EqualFold(t.tried.clientAuth, "required") && t.now.Load().server.ClientAuth != tls.RequireAndVerifyClientCert {
		return fmt.Errorf("ssl.client.auth=required was set dynamically and cannot be enforced; repair the stores, or name others in the node's configuration: %w", last)
	}
	return nil
}

// trustNoClient keeps the static trust store from vouching for clients: the dynamic one may have replaced it to lock an authority out.
// The next settings that load end this.
func (t *TLS) trustNoClient() {
	c := *t.now.Load()
	c.server = c.server.Clone()
	c.server.ClientCAs = x509.NewCertPool()
	t.now.Store(&c)
}
