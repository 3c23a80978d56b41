package console

import (
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/outcome"
	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/metadata"
)

// A change covers all credentials of a user, so that no old password stays valid for another mechanism.

type credential = kmsg.DescribeUserSCRAMCredentialsResponseResultCredentialInfo

// credentialsOfNewUser have the iterations of Kafka's tools.
var credentialsOfNewUser = []credential{
	{Mechanism: int8(metadata.ScramSHA256), Iterations: 4096}, {Mechanism: int8(metadata.ScramSHA512), Iterations: 4096},
}

func mechanismOf(c credential) string { return metadata.ScramMechanism(c.Mechanism).String() }

// userForm creates a user, or with the field "change" sets the password of an existing user.
func userForm(v *visit) (*view, error) {
	body := struct {
		User             string
		Change, TakesAny bool
	}{v.FormValue("user"), v.Form.Has("change"), len(v.site.o.Logins.Mechanisms) > 0}
	title := "New user"
	if body.Change {
		title = "New password"
	}
	return &view{template: "user", Title: title, Section: "access", Body: body}, nil
}

// credentialsOf is empty if there is no such user.
func (v *visit) credentialsOf(user string) ([]credential, error) {
	req := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	req.Users = []kmsg.DescribeUserSCRAMCredentialsRequestUser{{Name: user}}
	resp, err := ask[*kmsg.DescribeUserSCRAMCredentialsResponse](v, v.site.o.BrokerID, req)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(resp.Results, func(r kmsg.DescribeUserSCRAMCredentialsResponseResult) bool {
		return r.ErrorCode != kerr.ResourceNotFound.Code
	}); i >= 0 {
		return resp.Results[i].CredentialInfos, failed(resp.Results[i].ErrorCode, resp.Results[i].ErrorMessage)
	}
	return nil, failed(resp.ErrorCode, resp.ErrorMessage)
}

// existingUser does not trim the form's name, because other tools can create a user with spaces around the name.
func (v *visit) existingUser() (user string, _ []credential, _ error) {
	user = v.FormValue("user")
	credentials, err := v.credentialsOf(user)
	if err == nil && len(credentials) == 0 {
		err = fmt.Errorf("There is no SCRAM user %s.", user)
	}
	return user, credentials, err
}

func (v *visit) newUser() (user string, _ []credential, _ error) {
	user = v.trimmed("user")
	if strings.HasPrefix(user, "User:") {
		return "", nil, errors.New("A password takes the user’s name without “User:”.")
	}
	credentials, err := v.credentialsOf(user)
	if isPlain := v.site.o.Logins.IsPlainUser; err == nil && isPlain != nil && isPlain(user) {
		err = fmt.Errorf("The user %s exists, with a PLAIN password in the broker’s configuration. A new password would get that user’s permissions. "+
			"If you mean that, run gregor user create.", user)
	}
	if len(credentials) > 0 {
		err = fmt.Errorf("The user %s exists. To replace the password, click “New password” in the user’s row.", user)
	}
	return user, credentialsOfNewUser, err
}

func setPassword(v *visit) (string, error) {
	password := v.PostFormValue("password")
	if password == "" || password != v.PostFormValue("again") {
		return "", errors.New("Type the same password twice.")
	}
	find := v.newUser
	if v.Form.Has("change") {
		find = v.existingUser
	}
	user, credentials, err := find()
	if err != nil {
		return "", err
	}
	var tally outcome.Tally
	for _, c := range credentials {
		tally.Add(mechanismOf(c), v.setCredential(user, c, password))
	}
	return "/ui/access?done=password-set", tally.Err()
}

func (v *visit) setCredential(user string, c credential, password string) error {
	salt := []byte(rand.Text())
	salted, err := auth.SaltPassword(mechanismOf(c), password, salt, int(c.Iterations))
	if err != nil {
		return outcome.Refusal(err)
	}
	req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	req.Upsertions = []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
		{Name: user, Mechanism: c.Mechanism, Iterations: c.Iterations, Salt: salt, SaltedPassword: salted},
	}
	return v.alterCredential(req)
}

func deletePassword(v *visit) (string, error) {
	user, credentials, err := v.existingUser()
	if err != nil {
		return "", err
	}
	var tally outcome.Tally
	for _, c := range credentials {
		req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
		req.Deletions = []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: user, Mechanism: c.Mechanism}}
		tally.Add(mechanismOf(c), v.alterCredential(req))
	}
	return "/ui/access?done=password-deleted", tally.Err()
}

// alterCredential sends a request for one credential, because a request may name a user only once.
func (v *visit) alterCredential(req *kmsg.AlterUserSCRAMCredentialsRequest) error {
	resp, err := ask[*kmsg.AlterUserSCRAMCredentialsResponse](v, v.site.o.BrokerID, req)
	if err != nil {
		return err
	}
	for _, r := range resp.Results {
		err = failed(r.ErrorCode, r.ErrorMessage)
	}
	return err
}
