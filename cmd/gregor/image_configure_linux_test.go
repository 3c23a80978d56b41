package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/config/image"
	"github.com/gregor-broker/gregor/internal/textfile"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func TestConfigureRenewsItsFileAndKeepsTheUsersSecurity(t *testing.T) {
	testutil.OnlyInFull(t, "starts many processes")
	t.Parallel()
	const (
		secured = "ssl.client.auth=required\n"
		// unmarked is what the script of release 0.4 writes.
		unmarked = "# the image\nlog.dir=/data\n# environment variable KAFKA_SSL_CLIENT_AUTH\n" + secured +
			"# environment variable KAFKA_SSL_KEY_PASSWORD, a secret that is not shown: put it in\n#ssl.key.password=[hidden]\n"
	)
	for name, c := range map[string]struct {
		// earlier is mounted at a first start, if any. Then added is appended to the file, and mounted is mounted.
		earlier, added, mounted string
		protected               bool
	}{
		"security from variables is turned off":     {added: unmarked},
		"the same with an appended line":            {added: unmarked + "num.partitions=7\n"},
		"a file replaces the variables":             {added: unmarked, mounted: "node.id=2\n"},
		"an unmarked copy of the mounted file":      {added: secured, mounted: secured},
		"the mounted file has changed":              {added: secured + "num.partitions=7\n", mounted: secured},
		"security from a file is turned off":        {earlier: secured, added: "num.partitions=7\n", mounted: "node.id=2\n"},
		"the user's file without security":          {added: "num.partitions=7\n"},
		"the user's file":                           {added: secured, protected: true},
		"the user's file beside a mounted file":     {added: secured, mounted: "node.id=2\n", protected: true},
		"security is appended to an unmarked file":  {added: unmarked + secured, protected: true},
		"security is appended to a marked file":     {earlier: "node.id=2\n", added: secured, mounted: "node.id=2\n", protected: true},
		"security is inserted before the checksum":  {added: secured + "\n# Generated at each start, checksum 0\n", protected: true},
		"a file that was printed outside the image": {added: "# environment variable KAFKA_SSL_CLIENT_AUTH\n" + secured, protected: true},
	} {
		for _, singleMount := range testutil.Size([]bool{false}, []bool{false, true}) {
			t.Run(fmt.Sprint(name, ",", singleMount), func(t *testing.T) {
				t.Parallel()
				dir := t.TempDir()
				if c.earlier != "" {
					if _, err := configureAndCheck(t, dir, "", c.earlier, singleMount); err != nil {
						t.Fatal(err)
					}
				}
				for _, added := range []string{c.added, ""} {
					text, err := configureAndCheck(t, dir, added, c.mounted, singleMount)
					renewed := err == nil && strings.HasPrefix(text, c.mounted) && strings.Contains(text, "checksum") &&
						!strings.Contains(text, "num.partitions") && strings.Contains(text, secured) == (c.mounted == secured)
					if c.protected && err == nil && !strings.Contains(text, secured) || !c.protected && !renewed {
						t.Errorf("%q, %v", text, err)
					}
				}
			})
		}
	}
}

// configureAndCheck runs the image's configure script and the checks of the start. It returns the file that the broker would use.
func configureAndCheck(t *testing.T, dir, added, mounted string, singleMount bool) (string, error) {
	t.Helper()
	script, err := textfile.Read("../../release/image/root/etc/confluent/docker/configure")
	if err != nil {
		t.Fatal(err)
	}
	target, environ := filepath.Join(dir, "kafka.properties"), []string{"GREGOR_DEFAULT_LOG_DIR=" + t.TempDir(), "KAFKA_MOUNTED_CONF_DIR=" + dir}
	script = strings.NewReplacer("/opt/bitnami/scripts/kafka/setup.sh", "", image.ScriptConfig, target).Replace(script)
	before := `gregor() { "$0" "$@"; }; printf %s "$1" >> "$3/kafka.properties"; printf %s "$2" > "$3/server.properties"`
	if singleMount { // only the file outlives the container
		before += `; mv() { false; }; rm -f "$3"/kafka.properties.*`
	}
	cmd := exec.CommandContext(t.Context(), "bash", "-c", before+"\n"+script, os.Args[0], added, mounted, dir)
	cmd.Env = append(append(os.Environ(), environ...), asGregor+"=1")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("%w: %s", err, out)
	}
	v, _, err := image.ReadConfig(target, nil, environ)
	if err != nil {
		t.Fatal(err)
	}
	if err := image.CheckUnreadFiles(v, environ, target, target, nil); err != nil {
		return "", err
	}
	if left, _ := filepath.Glob(target + ".saved-*"); len(left) > 0 {
		t.Errorf("not archived: %v", left)
	}
	return textfile.Read(target)
}
