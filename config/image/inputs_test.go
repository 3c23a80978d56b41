package image

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// bitnamiContainer returns the environment of a container with files in Bitnami's directory. DIR stands for that directory.
func bitnamiContainer(t *testing.T, files map[string]string, variables string) []string {
	dir := t.TempDir()
	os.Mkdir(filepath.Join(dir, "certs"), 0o755)
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return append(strings.Fields(strings.ReplaceAll(variables, "DIR", dir)), "KAFKA_MOUNTED_CONF_DIR="+dir, "GREGOR_DEFAULT_LOG_DIR="+t.TempDir())
}

func TestBitnamisSecurityInputsAreHonoredOrStopTheStart(t *testing.T) {
	t.Parallel()
	const sasl = "KAFKA_CFG_LISTENERS=SASL_PLAINTEXT://:1,PLAINTEXT://:2 KAFKA_CFG_SASL_ENABLED_MECHANISMS=PLAIN "
	const users = `KAFKA_CFG_LISTENERS=IN://:1,CONTROLLER://:2,OUT://:3 KAFKA_CFG_INTER_BROKER_LISTENER_NAME=IN
		KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=IN:SASL_SSL,CONTROLLER:SASL_SSL,OUT:SSL KAFKA_CFG_SASL_MECHANISM_CONTROLLER_PROTOCOL=PLAIN
		KAFKA_CLIENT_USERS=a KAFKA_CLIENT_PASSWORDS=1 KAFKA_CONTROLLER_USER=c KAFKA_CONTROLLER_PASSWORD=3`
	jks := map[string]string{"certs/kafka.keystore.jks": "", "certs/kafka.truststore.jks": "", "secret": "hunter2\n", "mechanisms": "SCRAM-SHA-512"}
	pem := map[string]string{"certs/kafka.keystore.pem": "chain", "certs/kafka.keystore.key": "key", "certs/kafka.truststore.pem": ""}
	for _, c := range []struct {
		files           map[string]string
		variables, want string
	}{
		{map[string]string{"server.properties": "super.users=User:ann"}, "", "\nsuper.users=User:ann"},
		{map[string]string{"server.properties": "num.partitions=2", "certs/kafka.keystore.jks": ""}, "", "\nssl.client.auth=none"},
		{map[string]string{"kafka_jaas.conf": `KafkaServer { org.apache.kafka.common.security.plain.PlainLoginModule required user_ann="x"; };`}, sasl, "user_ann"},
		{jks, "", "\nssl.client.auth=required"},
		{jks, "", "kafka.keystore.jks\n"},
		{jks, "KAFKA_CERTIFICATE_PASSWORD_FILE=DIR/secret", "\nssl.keystore.password=hunter2\n"},
		{jks, "KAFKA_CFG_SASL_ENABLED_MECHANISMS_FILE=DIR/mechanisms", "\nsasl.enabled.mechanisms=SCRAM-SHA-512\n"},
		{jks, sasl + "KAFKA_CLIENT_USERS=ann KAFKA_CLIENT_PASSWORDS_FILE=DIR/secret", `"user_ann"="hunter2"`},
		{jks, "KAFKA_TLS_CLIENT_AUTH=none", "\nssl.client.auth=none"},
		{jks, "KAFKA_TLS_CLIENT_AUTH=none KAFKA_CFG_SSL_CLIENT_AUTH=requested", "\nssl.client.auth=requested"},
		{jks, "KAFKA_TLS_TRUSTSTORE_FILE=/ca.jks", "\nssl.truststore.location=/ca.jks"},
		{pem, "KAFKA_TLS_TYPE=PEM", "\nssl.keystore.key=key\n"},
		{pem, "KAFKA_TLS_TYPE=PEM KAFKA_CERTIFICATE_PASSWORD=x", "\nssl.truststore.password=\n"},
		{pem, "KAFKA_TLS_TYPE=PEM KAFKA_CFG_SSL_KEYSTORE_LOCATION=/both.pem", "\nssl.keystore.key=\n"},
		{nil, "KAFKA_TLS_SASL_SSL_CLIENT_AUTH=required", "\nlistener.name.sasl_ssl.ssl.client.auth=required"},
		{nil, "KAFKA_CFG_LISTENER_NAME_SASL_SSL_SSL_CLIENT_AUTH=required", "\nlistener.name.sasl_ssl.ssl.client.auth=required"},
		{nil, "KAFKA_CFG_LISTENER_NAME_SASL_SSL_CLIENT_AUTH=required", "\nlistener.name.sasl.ssl.client.auth=required"},
		{nil, "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,X:SASL_SSL,X_PLAIN:SSL KAFKA_LISTENER_NAME_X_PLAIN_SASL_JAAS_CONFIG=a", ".x.plain.sasl.jaas.config=a"},
		{map[string]string{"kafka_jaas.conf": kafkaServer}, "KAFKA_CFG_LISTENERS=SASL_PLAINTEXT://:1,PLAINTEXT://:2", "user_shop"},
		{nil, users, `"user_a"="1"`},
		{nil, users, "\nlistener.name.controller.sasl.enabled.mechanisms=PLAIN\n"},
		{map[string]string{"server.properties": "listeners=PLAINTEXT://127.0.0.1:1"}, "KAFKA_CFG_ADVERTISED_LISTENERS=PLAINTEXT://a:1", "\nlisteners=PLAINTEXT://127."},
		{nil, "KAFKA_TLS_CLIENT_AUTH=yes", "error: "},
		{nil, "KAFKA_TLS_SSL_CLIENT_AUTH=yes", "error: "},
		{nil, "KAFKA_TLS_TYPE=P12", "error: "},
		{nil, "KAFKA_CLIENT_USERS_FILE=DIR/missing", "error: "},
		{nil, "ALLOW_PLAINTEXT_LISTENER=no", "error: "},
	} {
		environ := bitnamiContainer(t, c.files, c.variables)
		v, _, err := ReadConfig(strings.Join(MountedConfigs(environ), ""), nil, environ)
		got := fmt.Sprint("error: ", err)
		if err == nil {
			got = "\n"
			for _, s := range v.All() {
				got += s.Name + "=" + s.Value.Raw + "\n"
			}
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: no %q (%v)", c.variables, c.want, err)
		}
	}
	if checkOneConfig([]string{writeFile(t, "a", "a=1"), writeFile(t, "b", "b=1")}) == nil {
		t.Error("one mounted file hides another")
	}
}

func TestImageInputsAreDocumentedAndIgnoredOnesAreWarnedOf(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/reference/images.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range inputs {
		for name := range strings.FieldsSeq(row.names) {
			if !strings.Contains(string(page), "`"+name) {
				t.Errorf("docs/reference/images.md lacks %s", name)
			}
			if name = strings.ReplaceAll(name, "*", "X"); row.ignored != "" && name[0] != '/' {
				_, warnings, err := ReadConfig("", nil, append(bitnamiContainer(t, nil, "KAFKA_SCHEMA_REGISTRY_ADDRESS=:1"), name+"=1"))
				if err != nil || len(warnings) != 1 || warnings[0].Key != name {
					t.Errorf("%s: %v, %v", name, warnings, err)
				}
			}
		}
	}
}

func TestCubCountsBrokersWithArgumentsInAnyOrder(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("the script is for the image")
	}
	// This stands in for a cluster of two brokers that needs the properties f.
	const script = `timeout() { [[ $* == *"--bootstrap-server k:1 --command-config f" ]] && printf 'k:1 (id: %d rack: null) -> (\n' 1 2; }
		. ../../release/image/root/usr/bin/cub kafka-ready `
	for args, ready := range map[string]bool{
		"-b k:1 -c f 2 0": true, "2 0 -b k:1 -c f": true, "--config=f 1 --bootstrap_broker_list k:1 0": true,
		"-b k:1 -c f 3 0": false, "-b k:1 1 0": false, "-b k:1 -c f x 0": false, "1 0 -b": false,
	} {
		if out, err := exec.CommandContext(t.Context(), "bash", "-c", script+args).CombinedOutput(); (err == nil) != ready {
			t.Errorf("%s: %v, %s", args, err, out)
		}
	}
}

func TestUnreadConfigIsWarnedOf(t *testing.T) {
	t.Parallel()
	files := []string{writeFile(t, "used", "a=1"), writeFile(t, "unread", "b=1"), writeFile(t, "empty", "# no keys")}
	if got := unreadConfigs(bitnamiContainer(t, nil, ""), files[0], files); len(got) != 1 || got[0].Key != files[1] {
		t.Error(got)
	}
}

func TestUnreadSecurityStopsTheStart(t *testing.T) {
	t.Parallel()
	environ := bitnamiContainer(t, nil, "KAFKA_LISTENERS=PLAINTEXT://:1,SSL://:2")
	v, _, err := ReadConfig("", nil, environ)
	if err != nil {
		t.Fatal(err)
	}
	const protocols = "listener.security.protocol.map=A:PLAINTEXT,B:SASL_SSL\n"
	for text, stops := range map[string]bool{
		"listeners=SASL_PLAINTEXT://:1": true, protocols + "listeners=A://:1, b://:2": true, "authorizer.class.name=x": true, "ssl.client.auth=required": true,
		protocols + "listeners=A://:1": false, "listeners=SSL://:1": false, "authorizer.class.name=": false,
		protocols: false, "listener.security.protocol.map=SSL:SASL_SSL": true,
	} {
		if err := checkUnreadSecurity(v, environ, "", []string{writeFile(t, "unread", text)}); (err != nil) != stops {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestStraySemicolonInAJAASFileIsWarnedOf(t *testing.T) {
	t.Parallel()
	_, warnings, err := ReadConfig("", nil, bitnamiContainer(t, map[string]string{"kafka_jaas.conf": `KafkaServer { M required user_a="1"; user_b="2"; };`}, ""))
	if err != nil || len(warnings) != 1 || !strings.HasPrefix(warnings[0].Text, "user_b ") {
		t.Error(warnings, err)
	}
}

func TestOnlyAFileThatTheUserChoseOverridesASecuredFile(t *testing.T) {
	t.Parallel()
	environ := bitnamiContainer(t, map[string]string{"server.properties": "ssl.client.auth=required"}, "")
	v, _, err := ReadConfig("", nil, environ)
	if err != nil {
		t.Fatal(err)
	}
	for text, stops := range map[string]bool{"# the image's placeholder": true, "node.id=1": false} {
		used := writeFile(t, "used", text)
		if err := checkUnreadSecurity(v, environ, used, candidateConfigs(environ, used, ScriptConfig)); (err != nil) != stops {
			t.Errorf("%s: %v", text, err)
		}
	}
	if err := checkUnreadSecurity(v, environ, "", []string{t.TempDir()}); err != nil {
		t.Error(err)
	}
}

func TestMountedFile(t *testing.T) {
	path := writeFile(t, "server.properties", "")
	if err := os.Symlink("nowhere", path+".link"); err != nil {
		t.Fatal(err)
	}
	for path, counts := range map[string]bool{path: true, path + ".link": true, path + ".none": false, path + ".none/file": false} {
		if got := ifMounted(path); (got == path) != counts {
			t.Errorf("%s: %q", path, got)
		}
	}
}
