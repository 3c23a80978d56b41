package console

import (
	"errors"
	"fmt"
	"strings"

	"github.com/gregor-broker/gregor/admin/outcome"
	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/metadata"
)

// A change covers all credentials of a user, so that no old password stays valid for another mechanism.

var credentialsOfNewUser = []requests.Credential{
	{Mechanism: metadata.ScramSHA256, Iterations: requests.MinIterations}, {Mechanism: metadata.ScramSHA512, Iterations: requests.MinIterations},
}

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
func (v *visit) credentialsOf(user string) ([]requests.Credential, error) {
	found, err := requests.FindUser(v.Context(), v.ownBroker(), user)
	return found.Credentials, err
}

// existingUser does not trim the form's name, because other tools can create a user with spaces around the name.
func (v *visit) existingUser() (user string, _ []requests.Credential, _ error) {
	user = v.FormValue("user")
	credentials, err := v.credentialsOf(user)
	if err == nil && len(credentials) == 0 {
		err = fmt.Errorf("There is no SCRAM user %s.", user)
	}
	return user, credentials, err
}

func (v *visit) newUser() (user string, _ []requests.Credential, _ error) {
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
		tally.Add(c.Mechanism.String(), requests.AlterCredentials(v.Context(), v.ownBroker(), user, nil, []requests.Password{{Credential: c, Text: password}}))
	}
	return "/ui/access?done=password-set", tally.Err()
}

func deletePassword(v *visit) (string, error) {
	user, credentials, err := v.existingUser()
	if err != nil {
		return "", err
	}
	var tally outcome.Tally
	for _, c := range credentials {
		tally.Add(c.Mechanism.String(), requests.AlterCredentials(v.Context(), v.ownBroker(), user, []metadata.ScramMechanism{c.Mechanism}, nil))
	}
	return "/ui/access?done=password-deleted", tally.Err()
}
