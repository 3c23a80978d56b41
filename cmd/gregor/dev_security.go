package main

import (
	"crypto/x509/pkix"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/brokertest/launcher"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/config/image"
	"github.com/gregor-broker/gregor/internal/filemode"
)

// devUsers is the value of the flag --user.
type devUsers []launcher.User

func (u *devUsers) String() string { return "" }
func (u *devUsers) Type() string   { return "NAME:PASSWORD" }

func (u *devUsers) Set(text string) error {
	name, password, _ := strings.Cut(text, ":")
	if name == "" || password == "" {
		return errors.New("a user needs a name and a password")
	}
	if slices.ContainsFunc(*u, func(other launcher.User) bool { return other.Name == name }) {
		return errors.New("this user is named twice")
	}
	*u = append(*u, launcher.User{Name: name, Password: password})
	return nil
}

// prepareSecurity makes the credentials and the certificates, and writes the files that clients need for --tls.
func (d *devCluster) prepareSecurity() error {
	if err := d.security.Prepare(d.brokerHost); err != nil || !d.security.TLS {
		return err
	}
	key, cert, err := d.security.Authority.Issue(pkix.Name{CommonName: "client"})
	if err != nil {
		return err
	}
	d.caFile, d.clientCertFile = filepath.Join(d.dir.path, "ca.pem"), filepath.Join(d.dir.path, "client.pem")
	return errors.Join(os.WriteFile(d.caFile, d.security.Authority.PEM, filemode.PrivateFile), os.WriteFile(d.clientCertFile, append(cert, key...), filemode.PrivateFile))
}

// secured applies --tls, --user and --acls to the listeners of the settings. The new settings come first, so that --override wins.
func (d *devCluster) secured(settings []string) ([]string, error) {
	if !d.security.Enabled() {
		return settings, nil
	}
	given := config.Source{Name: "--override"}
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		if strings.Contains(key, "listener") { // A mistake in another setting is reported later, with its own error.
			given.Lines = append(given.Lines, config.Line{Key: strings.TrimSpace(key), Value: value})
		}
	}
	_, listeners := image.ListenersOf([]config.Source{given})
	var withSASL []string
	withTLS := false
	for _, l := range listeners {
		if strings.HasPrefix(l.Protocol, "SASL_") && l.Name+":"+l.Protocol != launcher.PrivateProtocol {
			withSASL = append(withSASL, l.Name)
		}
		withTLS = withTLS || strings.HasSuffix(l.Protocol, "SSL")
	}
	if len(d.security.Users) > 0 && len(withSASL) == 0 {
		return nil, errors.New("--user needs a listener with SASL: correct the override of listeners, or leave it out")
	}
	if d.security.TLS && !withTLS {
		return nil, errors.New("--tls needs a listener with SSL or SASL_SSL: correct the override of listeners, or leave it out")
	}
	return append(d.security.Settings(withSASL...), settings...), nil
}
