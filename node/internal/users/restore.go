package users

import (
	"crypto/rand"
	"slices"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/metadata"
)

// Login is a SCRAM user with which a node authenticates at other nodes.
type Login struct{ Mechanism, User, Password string }

// WithLogins returns restored metadata that accepts some logins, and the users that it had to store for that. The nodes' password may have
// changed since the backup, and a cluster whose nodes cannot authenticate never runs, so no client could correct that.
func WithLogins(kvs []metadata.KV, logins []Login) (_ []metadata.KV, stored []string, _ error) {
	for _, l := range logins {
		img, err := metadata.FromKVs(kvs, 0)
		if err != nil {
			return nil, nil, err
		}
		u := upsertionOf(auth.ScramUser{Mechanism: l.Mechanism, Name: l.User, Iterations: auth.MinScramIterations, Salt: []byte(rand.Text())})
		if isMadeOf(img.Scram().Get(u.ScramID), u.Mechanism, l.Password) {
			continue
		}
		if u.SaltedPassword, err = auth.SaltPassword(l.Mechanism, l.Password, u.Salt, auth.MinScramIterations); err != nil {
			return nil, nil, err
		}
		key, value := metadata.EncodeScram(u)
		kvs = append(slices.DeleteFunc(slices.Clone(kvs), func(kv metadata.KV) bool { return kv.Key == key }),
			metadata.KV{Key: key, Value: value, CreateRevision: 1, ModRevision: 1})
		if !slices.Contains(stored, l.User) {
			stored = append(stored, l.User)
		}
	}
	return kvs, stored, nil
}
