package image

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/config"
)

type account struct{ name, password string }

// envUsers are the users that the environment names. All of them can log in by SCRAM.
type envUsers struct {
	// own are those of GREGOR_USERS.
	own []account
	// The others are those of Bitnami's image, who can use PLAIN too.
	clients, brokers, controllers []account
	clientListener                string
}

// readUsers reads them. Its errors repeat nothing that could be a password.
func readUsers(environ []string) (*envUsers, error) {
	u := &envUsers{clientListener: cmp.Or(getenv(environ, "KAFKA_CLIENT_LISTENER_NAME"), "CLIENT")}
	for i, entry := range strings.Fields(getenv(environ, "GREGOR_USERS")) {
		name, password, _ := strings.Cut(entry, ":")
		if name == "" || password == "" || strings.Contains(entry, ",") {
			return nil, fmt.Errorf("GREGOR_USERS: entry %d is not NAME:PASSWORD; spaces separate users, and neither part can have a comma", i+1)
		}
		u.own = append(u.own, account{name, password})
	}
	list := func(text string) []string {
		return strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ';' || unicode.IsSpace(r) })
	}
	single := func(text string) []string {
		return slices.DeleteFunc([]string{text}, func(s string) bool { return s == "" })
	}
	for _, kind := range []struct {
		names, passwords string
		split            func(string) []string
		to               *[]account
	}{
		{"KAFKA_CLIENT_USERS", "KAFKA_CLIENT_PASSWORDS", list, &u.clients},
		{"KAFKA_INTER_BROKER_USER", "KAFKA_INTER_BROKER_PASSWORD", single, &u.brokers},
		{"KAFKA_CONTROLLER_USER", "KAFKA_CONTROLLER_PASSWORD", single, &u.controllers},
	} {
		names, passwords := kind.split(getenv(environ, kind.names)), kind.split(getenv(environ, kind.passwords))
		if len(names) != len(passwords) {
			return nil, fmt.Errorf("%s has %d entries and %s has %d: each user needs a name and a password", kind.names, len(names), kind.passwords, len(passwords))
		}
		for i := range names {
			*kind.to = append(*kind.to, account{names[i], passwords[i]})
		}
	}
	return u, nil
}

func (u *envUsers) all() []account { return slices.Concat(u.own, u.clients, u.brokers, u.controllers) }

// FirstUsers are the SCRAM credentials of the environment's users.
func FirstUsers(environ []string) (users []auth.ScramUser, _ error) {
	environ, err := withFileVariables(environ)
	if err != nil {
		return nil, err
	}
	u, err := readUsers(environ)
	if err != nil {
		return nil, err
	}
	for _, a := range u.all() {
		for _, mechanism := range []string{auth.ScramSHA256, auth.ScramSHA512} {
			user := auth.ScramUser{Mechanism: mechanism, Name: a.name, Iterations: auth.MinScramIterations, Salt: []byte(rand.Text())}
			if user.Salted, err = auth.SaltPassword(mechanism, a.password, user.Salt, user.Iterations); err != nil {
				return nil, fmt.Errorf("user %s: %w", a.name, err)
			}
			users = append(users, user)
		}
	}
	return users, nil
}

// source has the keys by which listeners with SASL let these users in. It is empty if there is no such listener.
func (u *envUsers) source(others []config.Source) config.Source {
	src := config.Source{Name: "the users of the environment", Lenient: true}
	if len(u.all()) == 0 {
		return src
	}
	v, listeners := ListenersOf(others)
	mechanisms := []string{auth.ScramSHA256, auth.ScramSHA512}
	if len(u.all()) > len(u.own) {
		mechanisms = append(mechanisms, auth.Plain)
	}
	for _, l := range listeners {
		if !strings.HasPrefix(l.Protocol, "SASL_") {
			continue
		}
		// SCRAM credentials are valid at every listener that offers SCRAM, so the controllers offer only their own mechanism.
		controllers, _ := v.ControllerListeners() // some of listeners, which were parsed
		if own := strings.ToUpper(v.String("sasl.mechanism.controller.protocol")); len(u.controllers) > 0 && slices.Contains(controllers, l) && slices.Contains(mechanisms, own) {
			src.Lines = append(src.Lines, config.Line{Key: "listener.name." + strings.ToLower(l.Name) + ".sasl.enabled.mechanisms", Value: own})
		}
		nodes, clients := u.at(v, l, listeners)
		for _, m := range mechanisms {
			src.Lines = append(src.Lines, config.Line{Key: loginKey(l.Name, m), Value: loginEntry(m, nodes, clients)})
		}
	}
	if len(src.Lines) > 0 {
		src.Lines = append(src.Lines, config.Line{Key: "sasl.enabled.mechanisms", Value: strings.Join(mechanisms, ",")})
	}
	return src
}

// at says who uses a listener. Clients share the brokers' listener unless another one is named as theirs.
func (u *envUsers) at(v *config.Values, l config.Listener, all []config.Listener) (nodes, clients []account) {
	controllers, _ := v.ControllerListeners() // some of all, which were parsed
	switch {
	case slices.Contains(controllers, l):
		return u.controllers, nil
	case !strings.EqualFold(l.Name, v.InterBrokerListener()):
		return nil, u.clients
	case strings.EqualFold(l.Name, u.clientListener) || !slices.ContainsFunc(all, func(o config.Listener) bool { return strings.EqualFold(o.Name, u.clientListener) }):
		return u.brokers, u.clients
	}
	return u.brokers, nil
}

// loginEntry writes a value of sasl.jaas.config.
func loginEntry(mechanism string, nodes, clients []account) string {
	escape := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`).Replace
	var entry strings.Builder
	entry.WriteString(auth.LoginModule(mechanism) + " required")
	for _, a := range nodes {
		fmt.Fprintf(&entry, ` username="%s" password="%s"`, escape(a.name), escape(a.password))
	}
	if mechanism == auth.Plain {
		for _, a := range slices.Concat(nodes, clients) {
			fmt.Fprintf(&entry, ` "user_%s"="%s"`, escape(a.name), escape(a.password))
		}
	}
	return entry.String() + ";"
}
