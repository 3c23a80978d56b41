package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/config/image"
	"github.com/gregor-broker/gregor/internal/text"
)

func TestAuditLogHasItsOwnLevelAndLines(t *testing.T) {
	v, _, err := image.ReadConfig("", []string{"authorizer.class.name=" + access.StandardAuthorizer, "log.audit.level=debug"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	gate := newLogGate(kafkaLayout(&out), zerolog.WarnLevel)
	log := zerolog.New(gate)
	a, err := access.New(v, nil, log)
	if err != nil {
		t.Fatal(err)
	}
	a.Level = gate.Level
	for range 2 {
		a.Audit(access.Client{Principal: "User:eve\r"}, "Fetch", access.Question{Name: "x\nforged\u2028"}, access.Decision{Allowed: true}, 1, true)
		a.SetAuditLevel(nil)
	}
	log.Debug().Msg("not of the audit log")
	log.Warn().Err(errors.New("a\nb")).Str("name", "c\nd").Msg("e\nf")
	if got := out.String(); strings.Count(got, "\n") != 2 || !strings.Contains(got, `DEBUG Principal = User:eve\r is Allowed`) || !strings.Contains(got, `x\nforged\u2028`) {
		t.Error(got)
	}
}

func TestFormatAgainKeepsTheCluster(t *testing.T) {
	dir := t.TempDir()
	var out strings.Builder
	for _, more := range [][]string{nil, {"-g", "--add-scram", "SCRAM-SHA-512=[name=admin,password=x]"}} {
		cmd := newFormatCommand()
		cmd.SetOut(&out)
		cmd.SetArgs(append(more, "--override", "log.dirs="+dir))
		if err := cmd.Execute(); err != nil {
			t.Fatal(err)
		}
	}
	if !strings.Contains(out.String(), "The next start adds the users") {
		t.Error(out.String())
	}
}

func TestProvidersInFilesOfBrokerAndTools(t *testing.T) {
	path := filepath.Join(t.TempDir(), "any.properties")
	text := "\ufeffconfig.providers=file\r\nconfig.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider \r\n" +
		"ssl.key.password=${file:" + path + ":the.secret}\r\nthe.secret=grüße\r\n"
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if v, _, err := image.ReadConfig(path, nil, nil); err != nil || v.String("ssl.key.password") != "grüße" {
		t.Errorf("the broker's: %v", err)
	}
	if props, err := cli.Standard(image.LoadProperties).Load(path); err != nil || props["ssl.key.password"] != "grüße" {
		t.Errorf("a tool's: %v, %v", props, err)
	}
}

func TestToolNamesAPlaceholderThatNoProviderReplaced(t *testing.T) {
	const entry = `org.apache.kafka.common.security.plain.PlainLoginModule required username="a" password="%s";`
	for password, warns := range map[string]bool{"${env:hunter2}": true, "pa${ss:hunter2}": false} {
		var warned strings.Builder
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		props := cli.Properties{"bootstrap.servers": "127.0.0.1:1", "sasl.jaas.config": fmt.Sprintf(entry, password)}
		_, err := (&cli.Session{Err: &warned}).Connect(ctx, props)
		if got := warned.String(); err == nil || strings.Contains(got, "sasl.jaas.config has a placeholder") != warns || strings.Contains(got, "hunter2") {
			t.Errorf("%s: %v, warned %q", password, err, got)
		}
	}
}

func TestMistypedSecretIsNotPrinted(t *testing.T) {
	for _, password := range []string{`hunter2\user`, `hunter2\u1`, `a"hunter2`, `a"hunter2=`} {
		props, err := text.ParseProperties([]byte(`sasl.jaas.config=a.B required password="` + password + `";`))
		if err == nil {
			_, err = auth.ParseLoginEntry(props[0].Value)
		}
		if err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", password, err)
		}
	}
}
