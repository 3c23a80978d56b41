package secure

import (
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/config"
)

// mechanism is one way to say who one is, as a listener offers it.
type mechanism struct {
	name  string
	entry *auth.LoginEntry
	begin func() (auth.Server, error)
	// bearer checks tokens, where that is the mechanism.
	bearer *bearer
	// maxAge is connections.max.reauth.ms: how long a client may go without
	// proving again who it is, 0 for ever.
	maxAge time.Duration
}

// saslSettings are the sasl.* keys of one listener.
type saslSettings struct {
	mechanisms []mechanism
	names      []string
	maxReceive int
	delay      time.Duration
	// values are the node's settings, and atStart is what fixedTexts made of them then.
	values  *config.Values
	atStart map[string]string
}

// callbackHandlers are the classes that Kafka uses where none is named.
var callbackHandlers = map[string]string{
	auth.Plain:       "org.apache.kafka.common.security.plain.internals.PlainServerCallbackHandler",
	auth.ScramSHA256: "org.apache.kafka.common.security.scram.internals.ScramServerCallbackHandler",
	auth.ScramSHA512: "org.apache.kafka.common.security.scram.internals.ScramServerCallbackHandler",
}

const jaasKey = "sasl.jaas.config"

// loginEntry is what a listener's sasl.jaas.config says of a mechanism.
func loginEntry(v *config.Values, listener, mechanism string) (*auth.LoginEntry, error) {
	key := "listener.name." + strings.ToLower(listener) + "." + strings.ToLower(mechanism) + "." + jaasKey
	class := auth.LoginModule(mechanism)
	if class == "" {
		return nil, fmt.Errorf("the mechanism %s is not supported: %s are", mechanism, strings.Join(auth.Mechanisms(), ", "))
	}
	text, ok := v.OfListener(listener, mechanism, jaasKey)
	if !ok {
		return nil, wrong(key, errors.New("is not set, nor is there a JAAS file (KAFKA_OPTS=-Djava.security.auth.login.config=FILE)"))
	}
	entry, err := auth.ParseLoginEntry(text)
	if err != nil {
		return nil, wrong(key, err)
	}
	if entry.Module != class {
		return nil, wrong(key, fmt.Errorf("the module of %s is %s", mechanism, class))
	}
	return entry, nil
}

func newSASL(v *config.Values, listener string, o *Options) (*saslSettings, error) {
	s := &saslSettings{
		maxReceive: int(numberFor(v, listener, "", "sasl.server.max.receive.size")),
		delay:      config.Milliseconds(numberFor(v, listener, "", "connection.failed.authentication.delay.ms")),
	}
	enabled, _ := v.ForListener(listener, "sasl.enabled.mechanisms")
	for _, name := range split(enabled) {
		name = strings.ToUpper(name)
		entry, err := loginEntry(v, listener, name)
		if err != nil {
			var key *keyError
			if !errors.As(err, &key) {
				err = wrong("sasl.enabled.mechanisms", err)
			}
			return nil, err
		}
		class, _ := v.OfListener(listener, name, "sasl.server.callback.handler.class")
		if class != "" && class != callbackHandlers[name] && name != auth.OAuthBearer {
			return nil, wrong("sasl.server.callback.handler.class", fmt.Errorf("%s is a Java class, which gregor cannot run", class))
		}
		m := mechanism{name: name, entry: entry, maxAge: config.Milliseconds(numberFor(v, listener, name, "connections.max.reauth.ms"))}
		if m.begin = beginner(name, entry, o); name == auth.OAuthBearer {
			if m.bearer, err = newBearer(v, listener, entry, o.Log); err != nil {
				return nil, err
			}
			m.bearer.log = o.Log.With().Str("listener", listener).Logger()
			m.begin = m.bearer.begin
		}
		s.mechanisms, s.names = append(s.mechanisms, m), append(s.names, name)
	}
	if class, _ := v.ForListener(listener, "sasl.server.callback.handler.class"); class != "" && !strings.HasPrefix(class, "org.apache.kafka.") {
		return nil, wrong("sasl.server.callback.handler.class", fmt.Errorf("%s is a Java class, which gregor cannot run; remove the key", class))
	}
	if len(s.mechanisms) == 0 {
		return nil, wrong("sasl.enabled.mechanisms", errors.New("names none, so no client could connect"))
	}
	s.values, s.atStart = v, s.fixedTexts(v, listener)
	return s, nil
}

// fixedTexts are the settings that a request may name, and that only the start reads.
func (s *saslSettings) fixedTexts(v *config.Values, listener string) map[string]string {
	texts := map[string]string{groupsClaim: bearerSetting(v, listener, groupsClaim)}
	for _, key := range []string{"sasl.enabled.mechanisms", "sasl.mechanism.inter.broker.protocol"} {
		texts[key], _ = v.ForListener(listener, key)
	}
	for _, name := range s.names {
		texts[strings.ToLower(name)+"."+jaasKey], _ = v.OfListener(listener, name, jaasKey)
	}
	return texts
}

// changedKey names a setting that next would change without effect, "" if there is none. A value
// that an earlier version stored may stay or be deleted. s may be nil. STORED(0.2)
func (s *saslSettings) changedKey(next *config.Values, listener string) string {
	if s == nil {
		return ""
	}
	stored := s.fixedTexts(s.values, listener)
	for key, text := range s.fixedTexts(next, listener) {
		if text != stored[key] && text != s.atStart[key] {
			return key
		}
	}
	return ""
}

// numberFor is a key's value for a mechanism, or else for the listener, or else for all.
func numberFor(v *config.Values, listener, mechanism, key string) int64 {
	for _, scope := range []string{mechanism, ""} {
		text, _ := v.OfListener(listener, scope, key)
		if n, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64); err == nil { // config has checked what is set
			return n
		}
	}
	return v.Int64(key)
}

// ownCredential is what verifies the password of a login entry, nil if it has none.
func ownCredential(mechanism string, entry *auth.LoginEntry) *auth.ScramCredential {
	password, salt := entry.Option("password"), []byte(strings.ToLower(rand.Text()))
	salted, err := auth.SaltPassword(mechanism, password, salt, auth.MinScramIterations)
	if err != nil || password == "" {
		return nil
	}
	return auth.NewScramCredential(mechanism, salted, salt, auth.MinScramIterations)
}

// beginner returns what begins a conversation of a mechanism.
func beginner(name string, entry *auth.LoginEntry, o *Options) func() (auth.Server, error) {
	if name == auth.Plain {
		users := auth.PlainUsers(entry.Users())
		return func() (auth.Server, error) { return auth.NewPlainServer(users), nil }
	}
	own := sync.OnceValue(func() *auth.ScramCredential { return ownCredential(name, entry) })
	lookup := func(user string, token bool) *auth.ScramCredential {
		// Controllers have to meet before there is metadata. Until then each knows its own login.
		if o.Nodes && !token && user == entry.Option("username") && o.ClusterID() == "" {
			return own()
		}
		return o.Scram(name, user, token)
	}
	return func() (auth.Server, error) {
		if o.Scram == nil {
			return nil, errors.New("the credentials are not loaded yet")
		}
		return auth.NewScramServer(name, lookup, rand.Text(), []byte(o.ClusterID())), nil
	}
}

func (s *saslSettings) find(name string) *mechanism {
	for i := range s.mechanisms {
		if s.mechanisms[i].name == name {
			return &s.mechanisms[i]
		}
	}
	return nil
}
