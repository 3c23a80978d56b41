package image

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const kafkaServer = `
// Who may log in.
KafkaServer {
  org.apache.kafka.common.security.plain.PlainLoginModule required
  username="broker" password = "a \"b\" { ; } // c"
  user_shop="shop-pw"; /* and
  more */
};
sasl_ssl.KafkaServer { org.apache.kafka.common.security.scram.ScramLoginModule required username=node password=pw; };
# Clients of ZooKeeper had this.
Client { };`

// TestLoginsOfAJAASFile: each listener with SASL has its section, or the common one, and a key
// wins over both.
func TestLoginsOfAJAASFile(t *testing.T) {
	path := writeFile(t, "jaas.conf", kafkaServer)
	environ := []string{"KAFKA_OPTS=-Xlog -Djava.security.auth.login.config=" + path, "KAFKA_SASL_ENABLED_MECHANISMS=PLAIN,SCRAM-SHA-512"}
	lines := []string{
		"listeners=PLAINTEXT://:0,SASL_PLAINTEXT://:0,SASL_SSL://:0,OWN://:0",
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL,OWN:SASL_SSL",
		"listener.name.own.plain.sasl.jaas.config=mine",
	}
	v, _, err := ReadConfig("", lines, environ)
	if err != nil {
		t.Fatal(err)
	}
	const (
		plain = `org.apache.kafka.common.security.plain.PlainLoginModule required username="broker" password="a \"b\" { ; } // c" user_shop="shop-pw";`
		scram = "org.apache.kafka.common.security.scram.ScramLoginModule required"
	)
	for _, c := range []struct{ listener, mechanism, want string }{
		{"SASL_PLAINTEXT", "PLAIN", plain},
		{"SASL_PLAINTEXT", "SCRAM-SHA-512", scram + ";"},
		{"SASL_SSL", "SCRAM-SHA-512", scram + " username=node password=pw;"},
		{"OWN", "PLAIN", "mine"},
		{"PLAINTEXT", "PLAIN", ""},
	} {
		if got, _ := v.OfListener(c.listener, c.mechanism, "sasl.jaas.config"); got != c.want {
			t.Errorf("%s, %s:\n%s, want\n%s", c.listener, c.mechanism, got, c.want)
		}
	}
	for text, want := range map[string]string{
		"KafkaServer { x required; ":       "} is missing",
		"KafkaServer { x required }":       "; is missing",
		"KafkaServer x":                    "{ is missing",
		`KafkaServer { x required a="b; }`: "quotation mark",
		"/* KafkaServer { };":              "comment",
		"Client { x required; };":          "neither KafkaServer nor sasl_plaintext.KafkaServer",
	} {
		_, _, err := ReadConfig("", lines, []string{"KAFKA_OPTS=-Djava.security.auth.login.config=" + writeFile(t, "bad.conf", text)})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
	if _, _, err := ReadConfig("", lines[:0], []string{"KAFKA_OPTS=-Djava.security.auth.login.config=/nowhere"}); err != nil {
		t.Errorf("no listener needs the file: %v", err)
	}
}

func FuzzParseLogins(f *testing.F) {
	f.Add(kafkaServer)
	f.Add("a{b c=\"\\")
	f.Fuzz(func(t *testing.T, text string) {
		sections, err := parseLogins(text)
		if err != nil {
			return
		}
		// What was read can be written and read again.
		var again strings.Builder
		for name, entries := range sections {
			again.WriteString(name + " {" + strings.Join(entries, "\n") + "};")
		}
		if strings.ContainsAny(strings.Join(slices.Collect(maps.Keys(sections)), ""), " \t\r\n\f{};=\"#/") || sections[""] != nil {
			return // a name that has to be quoted
		}
		same, err := parseLogins(again.String())
		if err != nil || !maps.EqualFunc(sections, same, slices.Equal) {
			t.Errorf("%q became %q: %v", sections, same, err)
		}
	})
}

// TestSecretsOfImages: the variables of Kafka's images name files with stores and passwords.
func TestSecretsOfImages(t *testing.T) {
	dir := filepath.Dir(writeFile(t, "creds", "geheim 12\r\n"))
	got, err := secretProperties(dir, []string{
		"KAFKA_SSL_KEYSTORE_FILENAME=broker.p12", "KAFKA_SSL_KEYSTORE_CREDENTIALS=creds", "KAFKA_SSL_TRUSTSTORE_FILENAME=/own/trust.p12", "KAFKA_SSL_KEY_CREDENTIALS=",
	})
	want := []Variable{
		{"KAFKA_SSL_KEYSTORE_FILENAME", "ssl.keystore.location", filepath.Join(dir, "broker.p12")},
		{"KAFKA_SSL_KEYSTORE_CREDENTIALS", "ssl.keystore.password", "geheim 12"},
		{"KAFKA_SSL_TRUSTSTORE_FILENAME", "ssl.truststore.location", "/own/trust.p12"},
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("%+v, %v", got, err)
	}
	if _, err := secretProperties(dir, []string{"KAFKA_SSL_KEY_CREDENTIALS=missing"}); err == nil || !strings.Contains(err.Error(), "KAFKA_SSL_KEY_CREDENTIALS") {
		t.Errorf("a file that is not there: %v", err)
	}
}

// asUTF16 saves ASCII text as PowerShell does.
func asUTF16(text string) string {
	return "\xff\xfe" + strings.Join(strings.Split(text, ""), "\x00") + "\x00"
}

func TestOnlyCommentsOfLoginsMayHaveAnotherEncoding(t *testing.T) {
	if got, err := parseLogins("// ge\xe4ndert\nS { m required p=\"ä\"; };"); err != nil || got["S"][0] != `m required p="ä";` {
		t.Errorf("%q, %v", got, err)
	}
	if got, err := parseLogins("S {\n m required p=\"\xe4\"; };"); err == nil || !strings.Contains(err.Error(), "line 2 is not UTF-8") {
		t.Errorf("%q, %v", got, err)
	}
}

func TestPasswordsArriveAsMeant(t *testing.T) {
	for _, saved := range []string{"\ufeffsecret\r\n", asUTF16("secret\r\n")} {
		if got, err := secretProperties("", []string{"KAFKA_SSL_KEY_CREDENTIALS=" + writeFile(t, "creds", saved)}); err != nil || got[0].Value != "secret" {
			t.Errorf("%q: %q, %v", saved, got, err)
		}
	}
	if got, err := parseLogins(`S { m required p = "a = b"; };`); err != nil || got["S"][0] != `m required p="a = b";` {
		t.Errorf("%q, %v", got, err)
	}
}

func TestJAASFileForSomethingElse(t *testing.T) {
	lines := []string{"listeners=PLAINTEXT://:0,SASL_SSL://:0", "sasl.enabled.mechanisms=PLAIN", "listener.name.sasl_ssl.plain.sasl.jaas.config=mine"}
	if _, _, err := ReadConfig("", lines, []string{"KAFKA_OPTS=" + loginOption + writeFile(t, "jaas.conf", "Client { x required; };")}); err != nil {
		t.Error(err)
	}
}

func TestPasswordBesideAMissingFile(t *testing.T) {
	v, _, err := ReadConfig("", nil, []string{"KAFKA_SSL_TRUSTSTORE_CREDENTIALS=" + filepath.Join(t.TempDir(), "none"), "KAFKA_SSL_TRUSTSTORE_PASSWORD=secret"})
	if err != nil || v.String("ssl.truststore.password") != "secret" {
		t.Errorf("the password does not count: %v", err)
	}
}
