package main

import (
	"errors"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/config"
)

// devUsers is the value of the flag --user.
type devUsers []account

func (u *devUsers) String() string { return "" }
func (u *devUsers) Type() string   { return "NAME:PASSWORD" }

func (u *devUsers) Set(text string) error {
	name, password, _ := strings.Cut(text, ":")
	if name == "" || password == "" {
		return errors.New("a user needs a name and a password")
	}
	if slices.ContainsFunc(*u, func(a account) bool { return a.name == name }) {
		return errors.New("this user is named twice")
	}
	*u = append(*u, account{name, password})
	return nil
}

// withLogins lets the users in at each SASL listener of the settings. The new settings come first, so that --override wins.
func (u devUsers) withLogins(settings []string) ([]string, error) {
	if len(u) == 0 {
		return settings, nil
	}
	given, users := config.Source{Name: "--override"}, envUsers{clients: u}
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		if key = strings.TrimSpace(key); key == "listeners" {
			users.clientListener, _, _ = strings.Cut(value, "://")
		}
		if strings.Contains(key, "listener") { // A mistake in another setting is reported later, with its own error.
			given.Lines = append(given.Lines, config.Line{Key: key, Value: value})
		}
	}
	var logins []string
	for _, line := range users.source([]config.Source{given}).Lines {
		logins = append(logins, line.Key+"="+line.Value)
	}
	if len(logins) == 0 {
		return nil, errors.New("--user needs a listener with SASL: correct the override of listeners, or leave it out")
	}
	return append(logins, settings...), nil
}
