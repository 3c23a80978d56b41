package secure

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/text"
)

// signatures are the algorithms of signed tokens. "none" is not among them, nor are
// those with shared secrets, for which a public key could be taken.
var signatures = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA,
}

const (
	keysURL = "sasl.oauthbearer.jwks.endpoint.url"
	// keysBytes bounds a key set, keysTime the wait for it.
	keysBytes = 1 << 20
	keysTime  = 10 * time.Second
	// firstFetchTime bounds how long an issuer that hangs delays a node's start.
	firstFetchTime = 3 * time.Second
	// retryPause follows a failed refresh, while the previous keys still work.
	retryPause = 30 * time.Second
	// A token with a key that is not known makes the keys be fetched again: for each
	// key once a minute, and for so many keys.
	missesKept  = 16
	missPause   = time.Minute
	longestKeID = 1000
	// missWait bounds how long the authentication with such a token waits for the keys. It is below
	// the 10 s after which clients give up a connection.
	missWait = 5 * time.Second
)

// keySet is the public keys of those who issue tokens. Its goroutine fetches them
// again from time to time.
type keySet struct {
	url           *url.URL
	entry         *auth.LoginEntry
	refresh       time.Duration
	pause, longer time.Duration
	log           zerolog.Logger
	keys          atomic.Pointer[[]jose.JSONWebKey]
	missed        chan struct{}

	mu     sync.Mutex
	misses map[string]miss
	// nextFetch is closed when the fetch that begins next has ended.
	nextFetch chan struct{}
	// failure is the error of the latest fetch.
	failure error
}

// miss is when a token first named an unknown key, and the fetch that looks for the key.
type miss struct {
	at      time.Time
	fetched chan struct{}
}

// newKeySet fetches the keys. A file must be readable, but an issuer may be down: the node's other clients and its vote do not need it.
func newKeySet(get func(string) string, entry *auth.LoginEntry, log zerolog.Logger) (*keySet, error) {
	address := get(keysURL)
	if address == "" {
		return nil, wrong(keysURL, errors.New("has to be set: without keys no token can be checked"))
	}
	s := &keySet{entry: entry, log: log, missed: make(chan struct{}, 1), misses: map[string]miss{}, nextFetch: make(chan struct{})}
	var err error
	if s.url, err = url.Parse(address); err != nil {
		return nil, wrong(keysURL, errors.New("is no URL")) // it may have a password
	}
	switch s.url.Scheme {
	case "https", "file", "":
	case "http":
		log.Warn().Str("url", s.url.Redacted()).Msg("keys for tokens come over a connection that others may change: use https")
	default:
		return nil, wrong(keysURL, fmt.Errorf("%s: use https or file", s.url.Redacted()))
	}
	for key, to := range map[string]*time.Duration{
		"sasl.oauthbearer.jwks.endpoint.refresh.ms": &s.refresh, "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms": &s.pause,
		"sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms": &s.longer,
	} {
		ms, err := strconv.ParseInt(get(key), 10, 64)
		if err != nil || ms <= 0 {
			return nil, wrong(key, fmt.Errorf("%q is no number of milliseconds above 0", get(key)))
		}
		*to = time.Duration(ms) * time.Millisecond
	}
	if _, err := keysClient(entry); err != nil {
		return nil, err
	}
	if s.isFile() {
		ctx, cancel := context.WithTimeout(context.Background(), keysTime)
		defer cancel()
		if err := s.fetchUntil(ctx); err != nil {
			return nil, wrong(keysURL, fmt.Errorf("%s: %w", s.url.Redacted(), err))
		}
		return s, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), firstFetchTime)
	defer cancel()
	s.noteResult(s.fetch(ctx))
	return s, nil
}

func (s *keySet) isFile() bool { return s.url.Scheme == "file" || s.url.Scheme == "" }

func (s *keySet) isEmpty() bool { return s.keys.Load() == nil }

func (s *keySet) lastFailure() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failure
}

// noteResult keeps the result of a fetch for the doctor, and logs the beginning and the end of an outage.
func (s *keySet) noteResult(err error) {
	s.mu.Lock()
	wasFailing := s.failure != nil
	s.failure = err
	s.mu.Unlock()
	log := s.log.With().Str("url", s.url.Redacted()).Logger()
	switch {
	case wasFailing == (err != nil):
	case err == nil:
		log.Info().Msg("fetched the keys for tokens after an outage")
	case s.isEmpty():
		log.Warn().Err(err).Msg("cannot fetch the keys for tokens; the node rejects all tokens, and keeps trying")
	default:
		log.Warn().Err(err).Msg("cannot refresh the keys for tokens; keeping the previous keys")
	}
}

// keysClient trusts what the ssl.truststore options of the login entry say, as Kafka's
// does.
func keysClient(entry *auth.LoginEntry) (*http.Client, error) {
	s := tlsSettings{
		trustType: strings.ToUpper(entry.Option("ssl.truststore.type")), trustLocation: entry.Option("ssl.truststore.location"),
		trustPassword: entry.Option("ssl.truststore.password"), identification: "https",
	}
	if s.trustType == "" {
		s.trustType = typeJKS
	}
	c, err := load(s, false)
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: c.client.RootCAs}, DisableKeepAlives: true}
	return &http.Client{Transport: transport, Timeout: keysTime, CheckRedirect: func(req *http.Request, via []*http.Request) error {
		if len(via) > 3 || req.URL.Scheme != via[0].URL.Scheme {
			return errors.New("a redirection elsewhere")
		}
		return nil
	}}, nil
}

// fetchUntil tries until there are keys or ctx ends.
func (s *keySet) fetchUntil(ctx context.Context) error {
	pause := backoff.Backoff{First: s.pause, Longest: s.longer}
	for {
		err := s.fetch(ctx)
		if err == nil || ctx.Err() != nil {
			return err
		}
		if pause.Wait(ctx) != nil {
			return err
		}
	}
}

func (s *keySet) fetch(ctx context.Context) error {
	data, err := s.read(ctx)
	if err != nil {
		return err
	}
	keys, err := parseKeySet(data, s.log)
	if err == nil {
		s.keys.Store(&keys)
	}
	return err
}

// parseKeySet returns the keys that can verify signatures. It leaves out those that it cannot
// read (RFC 7517, section 5).
func parseKeySet(data []byte, log zerolog.Logger) (keys []jose.JSONWebKey, _ error) {
	var set struct{ Keys []map[string]any }
	if err := json.Unmarshal(text.Convert(data), &set); err != nil {
		return nil, fmt.Errorf("no key set: %w", err)
	}
	for _, fields := range set.Keys {
		if fields["use"] == "enc" {
			continue
		}
		if key, err := parseKey(fields); err != nil {
			log.Info().Err(err).Interface("kid", fields["kid"]).Msg("a key for tokens is left out")
		} else if public := key.Public(); public.Valid() {
			keys = append(keys, public)
		}
	}
	if len(keys) == 0 {
		return nil, errors.New("the key set has no public key")
	}
	return keys, nil
}

func parseKey(fields map[string]any) (key jose.JSONWebKey, _ error) {
	// Providers write certificates and their thumbprints in many ways, and the key does not need them.
	maps.DeleteFunc(fields, func(name string, _ any) bool { return strings.HasPrefix(name, "x5") })
	for _, number := range []string{"n", "e", "x", "y"} {
		if text, ok := fields[number].(string); ok {
			fields[number] = strings.NewReplacer("=", "", "+", "-", "/", "_").Replace(text)
		}
	}
	data, err := json.Marshal(fields)
	if err == nil {
		err = key.UnmarshalJSON(data)
	}
	return key, err
}

func (s *keySet) read(ctx context.Context) ([]byte, error) {
	if s.isFile() {
		f, err := os.Open(s.url.Path)
		if err != nil {
			return nil, err
		}
		defer func() { _ = f.Close() }()
		return limited(f)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.url.String(), nil)
	if err != nil {
		return nil, err
	}
	client, err := keysClient(s.entry) // its trust store may have been renewed
	if err != nil {
		return nil, err
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return nil, errors.New(resp.Status)
	}
	return limited(resp.Body)
}

func limited(r io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, keysBytes+1))
	if err == nil && len(data) > keysBytes {
		err = fmt.Errorf("more than %d bytes", keysBytes)
	}
	return data, err
}

// run fetches the keys again when it is time, and when a token had an unknown one.
func (s *keySet) run(ctx context.Context) {
	for {
		select {
		case <-time.After(s.untilNextFetch()):
		case <-s.missed:
		case <-ctx.Done():
			return
		}
		s.fetchAgain(ctx)
	}
}

func (s *keySet) untilNextFetch() time.Duration {
	switch {
	case s.isEmpty():
		return s.pause
	case s.lastFailure() != nil:
		return min(s.refresh, retryPause)
	}
	return s.refresh
}

// fetchAgain fetches the keys and wakes the authentications that wait for them.
func (s *keySet) fetchAgain(ctx context.Context) {
	s.mu.Lock()
	fetched := s.nextFetch
	s.nextFetch = make(chan struct{})
	s.mu.Unlock()
	defer close(fetched)
	trying, cancel := context.WithTimeout(ctx, keysTime)
	defer cancel()
	err := s.fetchUntil(trying)
	if ctx.Err() != nil {
		return
	}
	s.noteResult(err)
	if err != nil {
		// The provider has not denied these keys, so the next token may ask for them again.
		s.mu.Lock()
		defer s.mu.Unlock()
		maps.DeleteFunc(s.misses, func(_ string, m miss) bool { return m.fetched == fetched })
	}
}

var (
	errUnknownKey = errors.New("the token's key is not known")
	errNoKeys     = errors.New("the node could not fetch the issuer's keys yet")
)

// verify returns the payload of a token that one of the keys signed. If the key is unknown, it waits
// until the keys are fetched again: providers such as Keycloak sign with a new key at once.
func (s *keySet) verify(token string, now time.Time) ([]byte, error) {
	signed, err := parseSigned(token)
	if err != nil {
		return nil, err
	}
	if s.isEmpty() { // a wait would hold up the clients with passwords, which share the queue of authentications
		return nil, errNoKeys
	}
	payload, err := s.verifySigned(signed)
	if !errors.Is(err, errUnknownKey) {
		return payload, err
	}
	fetched := s.miss(signed.Signatures[0].Header.KeyID, now)
	if fetched == nil {
		return nil, err
	}
	select {
	case <-fetched:
	case <-time.After(missWait):
	}
	return s.verifySigned(signed)
}

func parseSigned(token string) (*jose.JSONWebSignature, error) {
	signed, err := jose.ParseSignedCompact(token, signatures)
	if err != nil {
		return nil, errors.New("the token is not a JWT that is signed with a private key") // err may quote the token
	}
	return signed, nil
}

func (s *keySet) verifySigned(signed *jose.JSONWebSignature) ([]byte, error) {
	id, problem := signed.Signatures[0].Header.KeyID, errUnknownKey
	for _, k := range *s.keys.Load() {
		// The key's type limits the algorithms. Its alg does not, as in Kafka.
		if id != "" && k.KeyID != id {
			continue
		}
		if payload, err := signed.Verify(k); err == nil {
			return payload, nil
		}
		problem = errors.New("the token's signature does not fit")
	}
	return nil, problem
}

// miss has the keys fetched again, unless strangers make up names of keys. It returns a channel
// that is closed when the fetch for this key has ended, nil if there is no such fetch.
func (s *keySet) miss(id string, now time.Time) <-chan struct{} {
	if id == "" || len(id) > longestKeID {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.misses, func(_ string, m miss) bool { return now.Sub(m.at) >= missPause })
	if m, asked := s.misses[id]; asked || len(s.misses) >= missesKept {
		return m.fetched
	}
	s.misses[id] = miss{at: now, fetched: s.nextFetch}
	select {
	case s.missed <- struct{}{}:
	default:
	}
	return s.nextFetch
}
