package requests

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/outcome"
	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/metadata"
)

// Kafka's bounds for the iterations of a credential. Its tools use the minimum by default.
const (
	MinIterations = 4096
	maxIterations = 16384
)

// Mechanisms are the SCRAM mechanisms by name.
var Mechanisms = map[string]metadata.ScramMechanism{"SCRAM-SHA-256": metadata.ScramSHA256, "SCRAM-SHA-512": metadata.ScramSHA512}

// User is a SCRAM user. One that has no credentials does not exist.
type User struct {
	Name        string
	Credentials []Credential
}

// Credential is what a broker tells of a user's password for one mechanism.
type Credential struct {
	Mechanism  metadata.ScramMechanism
	Iterations int32
}

// Password is a credential to set.
type Password struct {
	Credential
	Text string
}

// AllUsers returns the users in the order of their names.
func AllUsers(ctx context.Context, c Client) ([]User, error) { return describeUsers(ctx, c, nil) }

// FindUser returns a user without credentials if there is no such user.
func FindUser(ctx context.Context, c Client, name string) (User, error) {
	users, err := describeUsers(ctx, c, []kmsg.DescribeUserSCRAMCredentialsRequestUser{{Name: name}})
	if len(users) == 0 {
		return User{Name: name}, err
	}
	return users[0], err
}

func describeUsers(ctx context.Context, c Client, named []kmsg.DescribeUserSCRAMCredentialsRequestUser) (users []User, _ error) {
	resp, err := (&kmsg.DescribeUserSCRAMCredentialsRequest{Users: named}).RequestWith(ctx, c)
	if err != nil {
		return nil, worded(c, err)
	}
	err = result(c, resp.ErrorCode, resp.ErrorMessage)
	for _, r := range resp.Results {
		if r.ErrorCode != kerr.ResourceNotFound.Code {
			err = cmp.Or(err, result(c, r.ErrorCode, r.ErrorMessage))
		}
		user := User{Name: r.User}
		for _, info := range r.CredentialInfos {
			user.Credentials = append(user.Credentials, Credential{metadata.ScramMechanism(info.Mechanism), info.Iterations})
		}
		users = append(users, user)
	}
	slices.SortFunc(users, func(a, b User) int { return cmp.Compare(a.Name, b.Name) })
	return users, err
}

// AlterCredentials deletes and sets credentials of a user in one request. Kafka rejects a request with more than one change for a user.
func AlterCredentials(ctx context.Context, c Client, user string, remove []metadata.ScramMechanism, set []Password) error {
	req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	for _, mechanism := range remove {
		req.Deletions = append(req.Deletions, kmsg.AlterUserSCRAMCredentialsRequestDeletion{Name: user, Mechanism: int8(mechanism)})
	}
	for _, p := range set {
		salt := []byte(rand.Text())
		salted, err := p.salted(salt)
		if err != nil {
			return outcome.Refusal(fmt.Errorf("user %s: %w", user, err))
		}
		req.Upsertions = append(req.Upsertions, kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
			Name: user, Mechanism: int8(p.Mechanism), Iterations: p.Iterations, Salt: salt, SaltedPassword: salted,
		})
	}
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return worded(c, err)
	}
	if len(resp.Results) == 0 {
		return outcome.ErrNoResponse
	}
	for _, r := range resp.Results {
		err = cmp.Or(err, result(c, r.ErrorCode, r.ErrorMessage))
	}
	return err
}

// salted checks the password first: a broker cannot see that it is empty, and too many iterations would take minutes here.
func (p Password) salted(salt []byte) ([]byte, error) {
	switch {
	case p.Mechanism.String() == "":
		return nil, errors.New("unknown mechanism")
	case p.Text == "":
		return nil, errors.New("the password is empty")
	case p.Iterations < MinIterations || p.Iterations > maxIterations:
		return nil, fmt.Errorf("iterations %d is outside the allowed %d to %d range", p.Iterations, MinIterations, maxIterations)
	}
	return auth.SaltPassword(p.Mechanism.String(), p.Text, salt, int(p.Iterations))
}
