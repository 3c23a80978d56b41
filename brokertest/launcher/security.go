package launcher

import (
	"crypto/rand"
	"crypto/x509/pkix"
	"fmt"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/internal/certify"
)

// User can log in with PLAIN, SCRAM-SHA-256 and SCRAM-SHA-512.
type User struct{ Name, Password string }

// Security is what the brokers of a cluster require of clients. Set the first four fields, and then call Prepare.
type Security struct {
	TLS   bool
	Users []User
	ACLs  bool
	// SuperUsers are names, with or without "User:".
	SuperUsers []string

	// Authority certifies brokers and clients. It is nil without TLS.
	Authority *certify.Authority
	// Credentials are those of Users for SCRAM.
	Credentials []auth.ScramUser
	// key and cert are those of the brokers.
	key, cert []byte
	// secret is the name and the password of the user as which brokers connect to each other.
	secret string
}

// The private listener is for the connections between brokers, who alone know its user and password.
const (
	// PrivateListener is its entry in listeners.
	PrivateListener = "NODES://127.0.0.1:0"
	// PrivateProtocol is its entry in listener.security.protocol.map.
	PrivateProtocol = "NODES:SASL_PLAINTEXT"
)

// certificateLifetime outlasts a gregor dev that somebody leaves running.
const certificateLifetime = 365 * 24 * time.Hour

// Prepare makes the credentials and the certificates. The brokers' certificate is valid for the loopback interface and for hosts.
func (s *Security) Prepare(hosts ...string) (err error) {
	s.secret = rand.Text()
	for _, u := range s.Users {
		for _, mechanism := range []string{auth.ScramSHA256, auth.ScramSHA512} {
			user := auth.ScramUser{Mechanism: mechanism, Name: u.Name, Iterations: auth.MinScramIterations, Salt: []byte(rand.Text())}
			if user.Salted, err = auth.SaltPassword(mechanism, u.Password, user.Salt, user.Iterations); err != nil {
				return fmt.Errorf("user %s: %w", u.Name, err)
			}
			s.Credentials = append(s.Credentials, user)
		}
	}
	if !s.TLS {
		return nil
	}
	if s.Authority, err = certify.NewFor(certificateLifetime); err != nil {
		return err
	}
	s.key, s.cert, err = s.Authority.Issue(pkix.Name{CommonName: "broker"}, append([]string{"127.0.0.1", "::1", "localhost"}, hosts...)...)
	return err
}

// Enabled reports whether anything is required of clients.
func (s *Security) Enabled() bool { return s.TLS || len(s.Users) > 0 || s.ACLs }

// Protocol is the security protocol of the listeners for clients.
func (s *Security) Protocol() string {
	protocol := "PLAINTEXT"
	if s.TLS {
		protocol = "SSL"
	}
	if len(s.Users) > 0 {
		return "SASL_" + protocol
	}
	return protocol
}

// Settings returns the settings for TLS, for ACLs, and for the users' logins at the named listeners, each as KEY=VALUE.
func (s *Security) Settings(saslListeners ...string) (settings []string) {
	if s.TLS {
		settings = append(settings,
			"ssl.keystore.type=PEM", "ssl.keystore.key="+string(s.key), "ssl.keystore.certificate.chain="+string(s.cert),
			"ssl.truststore.type=PEM", "ssl.truststore.certificates="+string(s.Authority.PEM))
	}
	if s.Protocol() == "SSL" { // A listener with SASL ignores this setting, with a warning.
		settings = append(settings, "ssl.client.auth=requested")
	}
	if len(s.Users) > 0 {
		settings = append(settings, "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512")
		for _, name := range saslListeners {
			settings = append(settings, login(name, auth.Plain, s.passwords()), login(name, auth.ScramSHA256, ""), login(name, auth.ScramSHA512, ""))
		}
	}
	if s.ACLs {
		settings = append(settings, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", s.SuperUsersSetting())
	}
	return settings
}

// SuperUsersSetting returns super.users with SuperUsers and the user of the private listener.
func (s *Security) SuperUsersSetting() string {
	principals := []string{auth.User(s.secret).String()}
	for _, name := range s.SuperUsers {
		if name != "" {
			principals = append(principals, auth.User(strings.TrimPrefix(name, "User:")).String())
		}
	}
	return "super.users=" + strings.Join(principals, ";")
}

// PrivateSettings returns the settings that make the brokers use the private listener.
func (s *Security) PrivateSettings() []string {
	return []string{
		"inter.broker.listener.name=NODES",
		"sasl.mechanism.inter.broker.protocol=PLAIN",
		"listener.name.nodes.sasl.enabled.mechanisms=PLAIN",
		login("NODES", auth.Plain, fmt.Sprintf(" username=%[1]q password=%[1]q user_%[1]s=%[1]q", s.secret)),
	}
}

// passwords returns the users as options of PLAIN's login module.
func (s *Security) passwords() string {
	escape := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`).Replace
	var options strings.Builder
	for _, u := range s.Users {
		fmt.Fprintf(&options, ` "user_%s"="%s"`, escape(u.Name), escape(u.Password))
	}
	return options.String()
}

func login(listener, mechanism, options string) string {
	key := strings.ToLower("listener.name." + listener + "." + mechanism + ".sasl.jaas.config")
	return key + "=" + auth.LoginModule(mechanism) + " required" + options + ";"
}
