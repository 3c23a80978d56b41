package secure

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/auth"
)

func TestReauthenticationOfAListener(t *testing.T) {
	lines := []string{"sasl.enabled.mechanisms=PLAIN", "listener.name.x.plain.sasl.jaas.config=" + auth.LoginModule(auth.Plain) + " required;"}
	for i, prefix := range []string{"", "listener.name.x.", "listener.name.x.plain."} {
		lines = append(lines, fmt.Sprintf("%sconnections.max.reauth.ms=%d000", prefix, i+1))
		l := must(NewListener(valuesOf(t, lines...), "X", "SASL_PLAINTEXT", Options{}))
		if got := l.sasl.mechanisms[0].maxAge; got != time.Duration(i+1)*time.Second {
			t.Errorf("with the prefix %q: %v", prefix, got)
		}
	}
}

func TestDialerLogsInByToken(t *testing.T) {
	const key = "sasl.mechanism.inter.broker.protocol"
	v := valuesOf(t, key+"=SCRAM-SHA-256",
		"listener.name.x.scram-sha-256.sasl.jaas.config="+auth.LoginModule(auth.ScramSHA256)+` required username="id" password="mac" tokenauth="true";`)
	first, _, err := must(must(NewDialer(v, "X", "SASL_PLAINTEXT", key, nil)).login(t.Context())).Step(nil)
	if err != nil || !bytes.HasSuffix(first, []byte(",tokenauth=true")) {
		t.Errorf("%s, %v", first, err)
	}
}

func TestOwnLoginHoldsOnlyAmongControllersWithoutMetadata(t *testing.T) {
	entry := must(auth.ParseLoginEntry(auth.LoginModule(auth.ScramSHA256) + ` required username="node" password="right";`))
	for _, c := range []struct {
		nodes             bool
		cluster, password string
		want              bool
	}{{true, "", "right", true}, {true, "", "wrong", false}, {true, "known", "right", false}, {false, "", "right", false}} {
		o := &Options{Nodes: c.nodes, ClusterID: func() string { return c.cluster }, Scram: func(string, string, bool) *auth.ScramCredential { return nil }}
		server, client := must(beginner(auth.ScramSHA256, entry, o)()), auth.NewScramClient(auth.ScramSHA256, "node", c.password, "nonce")
		first, _, _ := client.Step(nil)
		offer, _, _ := server.Step(first)
		proof, _, _ := client.Step(offer)
		if _, done, err := server.Step(proof); done != c.want {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

const oddKeys = `{"keys":[{"kty":"OKP","crv":"X25519","x":"AA"},{"kty":"EC","crv":"secp256k1","x":"AA","y":"AA"},{"kty":"new"},null,
	{"kty":"RSA","kid":"k","alg":"RS512","x5t":"AAAA==","e":"AQAB","n":%q}]}`

func TestKeySetWithKeysOfOtherKinds(t *testing.T) {
	key := must(rsa.GenerateKey(rand.Reader, 2048))
	keys := must(parseKeySet(fmt.Appendf(nil, oddKeys, base64.StdEncoding.EncodeToString(key.N.Bytes())), zerolog.Nop()))
	var set keySet
	set.keys.Store(&keys)
	if _, err := set.verify(sign(t, jose.RS256, key, "k", nil), time.Now()); err != nil {
		t.Error(err)
	}
}

func FuzzKeySet(f *testing.F) {
	f.Add(fmt.Appendf(nil, oddKeys, "AQAB"))
	f.Fuzz(func(t *testing.T, data []byte) {
		keys, _ := parseKeySet(data, zerolog.Nop())
		if slices.ContainsFunc(keys, func(k jose.JSONWebKey) bool { return !k.IsPublic() }) {
			t.Error("a key that is not public")
		}
	})
}

func TestRefusedTokenIsLoggedWithItsReason(t *testing.T) {
	var log strings.Builder
	b := must(bearerOf(t, "", allowUnsecured+"=true"))
	b.log = zerolog.New(&log)
	token := unsecuredToken(`{"sub":"alice","exp":1}`)
	answer, _, _ := must(b.begin()).Step([]byte("n,,\x01auth=Bearer " + token + "\x01\x01"))
	if !strings.Contains(log.String(), "expired") || strings.Contains(log.String(), token) || string(answer) != `{"status":"invalid_token"}` {
		t.Errorf("the client hears %s, the log has %s", answer, &log)
	}
}

func TestOnlyKafkasOwnCallbackHandlerIsAccepted(t *testing.T) {
	for class, want := range map[string]bool{"org.apache.kafka.common.security.plain.internals.PlainServerCallbackHandler": true, "com.example.Ldap": false} {
		v := valuesOf(t, "sasl.enabled.mechanisms=PLAIN", "listener.name.x.plain.sasl.jaas.config="+auth.LoginModule(auth.Plain)+" required;",
			"listener.name.x.plain.sasl.server.callback.handler.class="+class)
		if _, err := NewListener(v, "X", "SASL_PLAINTEXT", Options{}); (err == nil) != want {
			t.Errorf("%s: %v", class, err)
		}
	}
}

func TestCallbackHandlerWithoutAMechanismIsRefused(t *testing.T) {
	for _, prefix := range []string{"", "listener.name.x."} {
		v := valuesOf(t, "sasl.enabled.mechanisms=PLAIN", "listener.name.x.plain.sasl.jaas.config="+auth.LoginModule(auth.Plain)+" required;",
			prefix+"sasl.server.callback.handler.class=com.example.Ldap")
		if _, err := NewListener(v, "X", "SASL_PLAINTEXT", Options{}); err == nil {
			t.Errorf("with the prefix %q the class is ignored", prefix)
		}
	}
}

func TestACommandIsToldWhatOAuthNeeds(t *testing.T) {
	_, err := ClientDialer(map[string]string{"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": auth.OAuthBearer}, nil)
	if got := fmt.Sprint(err); !strings.Contains(got, "needs sasl.oauthbearer.token.endpoint.url") {
		t.Error(got)
	}
}
