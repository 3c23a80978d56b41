// Package users stores the SCRAM credentials that come from files: the first users, which are given
// when a controller is formatted, and the password files of users.dir.
package users

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/controller"
)

const (
	usersDirInterval = time.Second
	usersDirTimeout  = 30 * time.Second
)

// Dir keeps the cluster's SCRAM credentials equal to the files of users.dir. Only the active
// controller writes, because the folders of the nodes do not change at the same moment.
// One goroutine at a time uses it.
type Dir struct {
	dir        string
	id         int32
	controller *controller.Controller
	log        zerolog.Logger
	// matched saves hashing each password every second.
	matched map[metadata.ScramID]matchedPassword
	// problem was logged last.
	problem string
}

type matchedPassword struct {
	credential *metadata.ScramCredential
	password   string
}

// OpenDir fails if the directory cannot be read. id is this node's.
func OpenDir(dir string, id int32, c *controller.Controller, log zerolog.Logger) (*Dir, error) {
	files, err := readPasswordFiles(dir)
	if err != nil {
		return nil, err
	}
	if lacking := withoutFile(c.Image().Scram(), files); len(lacking) > 0 && c.Image().ControllerID() != id {
		// The deletion may come months later, at a failover.
		log.Warn().Strs("users", lacking).Msg("users.dir lacks the files of some users, which this node deletes when it becomes the active controller; " +
			"give all controllers the same files")
	}
	return &Dir{dir: dir, id: id, controller: c, log: log, matched: map[metadata.ScramID]matchedPassword{}}, nil
}

// withoutFile returns the users that came from files which a directory does not have.
func withoutFile(stored *metadata.ScramSet, files *passwordFiles) (users []string) {
	for _, id := range stored.IDs() {
		if stored.Get(id).FromUsersDir && files.passwords[id.User] == "" {
			users = append(users, id.User)
		}
	}
	return slices.Compact(users)
}

// Sync applies the files once, and logs what fails.
func (u *Dir) Sync(ctx context.Context) { u.report(u.Apply(ctx)) }

// Watch calls Sync every second until ctx ends.
func (u *Dir) Watch(ctx context.Context) {
	for backoff.Sleep(ctx, usersDirInterval) == nil {
		u.Sync(ctx)
	}
}

// report logs a problem once, however long it lasts.
func (u *Dir) report(err error) {
	switch {
	case err == nil || errors.Is(err, context.Canceled):
		u.problem = ""
	case err.Error() != u.problem:
		u.problem = err.Error()
		u.log.Error().Err(err).Msg("users.dir could not be applied in full")
	}
}

// Apply stores the credentials of the files, if this node is the active controller.
func (u *Dir) Apply(ctx context.Context) error {
	if u.controller.Image().ControllerID() != u.id {
		return nil
	}
	files, err := readPasswordFiles(u.dir)
	if err != nil {
		return err
	}
	maps.DeleteFunc(u.matched, func(id metadata.ScramID, m matchedPassword) bool { return files.passwords[id.User] != m.password })
	// A request may name each user only once.
	return errors.Join(errors.Join(files.rejected...),
		u.applyMechanism(ctx, metadata.ScramSHA512, files.passwords), u.applyMechanism(ctx, metadata.ScramSHA256, files.passwords))
}

func (u *Dir) applyMechanism(ctx context.Context, mechanism metadata.ScramMechanism, passwords map[string]string) error {
	stored := u.controller.Image().Scram()
	var deletions []metadata.ScramID
	for _, id := range stored.IDs() {
		if id.Mechanism == mechanism && stored.Get(id).FromUsersDir && passwords[id.User] == "" {
			deletions = append(deletions, id)
		}
	}
	var upsertions []metadata.ScramUpsertion
	for user, password := range passwords {
		id := metadata.ScramID{User: user, Mechanism: mechanism}
		if u.matches(id, stored.Get(id), password) {
			continue
		}
		salt := []byte(rand.Text())
		salted, err := auth.SaltPassword(mechanism.String(), password, salt, auth.MinScramIterations)
		if err != nil {
			return err
		}
		upsertions = append(upsertions, metadata.ScramUpsertion{
			ScramID: id, Iterations: auth.MinScramIterations, Salt: salt, SaltedPassword: salted, FromUsersDir: true,
		})
	}
	if len(deletions)+len(upsertions) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, usersDirTimeout)
	defer cancel()
	results, err := u.controller.AlterScram(ctx, deletions, upsertions)
	for _, r := range results {
		if r.Err != nil {
			err = errors.Join(err, fmt.Errorf("user %q: %w", r.User, r.Err))
		} else if err == nil {
			u.log.Info().Str("user", r.User).Stringer("mechanism", mechanism).Bool("deleted", passwords[r.User] == "").Msg("users.dir changed a credential")
		}
	}
	return err
}

// matches reports whether a credential was made of this password. Storing it again would end the
// user's logins at the console.
func (u *Dir) matches(id metadata.ScramID, c *metadata.ScramCredential, password string) bool {
	if c == nil || !c.FromUsersDir {
		return false
	}
	if u.matched[id] == (matchedPassword{c, password}) {
		return true
	}
	if !isMadeOf(c, id.Mechanism, password) {
		return false
	}
	u.matched[id] = matchedPassword{c, password}
	return true
}

// isMadeOf reports whether a credential, which may be nil, accepts a password.
func isMadeOf(c *metadata.ScramCredential, mechanism metadata.ScramMechanism, password string) bool {
	if c == nil {
		return false
	}
	salted, err := auth.SaltPassword(mechanism.String(), password, c.Salt, int(c.Iterations))
	return err == nil && (&auth.ScramCredential{StoredKey: c.StoredKey}).Fits(mechanism.String(), salted)
}

// Undone returns the users whose changes the files of a directory would undo. It goes by the files and not by the stored credentials,
// so that a user whose file is gone is an ordinary user. Setting the file's own password again is no change.
func Undone(dir string, deletions []metadata.ScramID, upsertions []metadata.ScramUpsertion) map[string]bool {
	files, err := readPasswordFiles(dir)
	if err != nil {
		return nil // Watch logs this, and changes no user meanwhile
	}
	undone := map[string]bool{}
	for _, id := range deletions {
		undone[id.User] = files.passwords[id.User] != ""
	}
	for _, u := range upsertions {
		// A user that is named twice is rejected anyway, so a request costs at most one hash for each file.
		if _, named := undone[u.User]; !named {
			password := files.passwords[u.User]
			undone[u.User] = password != "" && !u.FromUsersDir && !setsPassword(u, password)
		}
	}
	return undone
}

func setsPassword(u metadata.ScramUpsertion, password string) bool {
	if u.Mechanism.String() == "" || u.Iterations < auth.MinScramIterations || u.Iterations > auth.MaxScramIterations {
		return false
	}
	salted, err := auth.SaltPassword(u.Mechanism.String(), password, u.Salt, int(u.Iterations))
	return err == nil && hmac.Equal(salted, u.SaltedPassword)
}

// InDir reports whether a directory has the password file of at least one user.
func InDir(dir string) bool {
	files, err := readPasswordFiles(dir)
	return err == nil && len(files.passwords) > 0
}
