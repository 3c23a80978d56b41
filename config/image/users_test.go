package image

import (
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/auth"
)

func TestBitnamiUsersByListener(t *testing.T) {
	v, warnings, err := ReadConfig("", []string{
		"listeners=CLIENT://:9092,CONTROLLER://:9093,INTERNAL://:9094", "inter.broker.listener.name=INTERNAL",
		"listener.security.protocol.map=CLIENT:SASL_SSL,CONTROLLER:SASL_SSL,INTERNAL:SASL_SSL",
		"sasl.mechanism.inter.broker.protocol=PLAIN", "sasl.mechanism.controller.protocol=PLAIN",
	}, strings.Fields(`KAFKA_CLIENT_USERS=a KAFKA_CLIENT_PASSWORDS=1 KAFKA_INTER_BROKER_USER=b KAFKA_INTER_BROKER_PASSWORD=2
		KAFKA_CONTROLLER_USER=c KAFKA_CONTROLLER_PASSWORD=3`))
	if err != nil || len(warnings) > 0 {
		t.Fatal(warnings, err)
	}
	for listener, want := range map[string]string{
		"CLIENT": `"user_a"="1";`, "INTERNAL": `username="b" password="2" "user_b"="2";`, "CONTROLLER": `username="c" password="3" "user_c"="3";`,
	} {
		if got, _ := v.OfListener(listener, auth.Plain, "sasl.jaas.config"); !strings.HasSuffix(got, "required "+want) {
			t.Errorf("%s: %s", listener, got)
		}
	}
}

func TestMistakesWithUsers(t *testing.T) {
	for _, variable := range []string{"GREGOR_USERS=secret", "GREGOR_USERS=a:secret,b:secret", "KAFKA_CLIENT_PASSWORDS=secret", "KAFKA_CONTROLLER_USER=a"} {
		name, _, _ := strings.Cut(variable, "=")
		if _, _, err := ReadConfig("", nil, []string{variable}); err == nil || !strings.Contains(err.Error(), name) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", variable, err)
		}
	}
	if _, warnings, _ := ReadConfig("", nil, []string{"GREGOR_USERS=a:b"}); len(warnings) != 1 || !strings.Contains(warnings[0].Text, "no listener has SASL") {
		t.Errorf("users without SASL: %v", warnings)
	}
}

// FuzzUsersStayText: no name or password adds anything to the login entry that it is written into.
func FuzzUsersStayText(f *testing.F) {
	f.Add("node", "a\" user_eve=\"x\\\n")
	f.Fuzz(func(t *testing.T, name, password string) {
		name, password = strings.ToValidUTF8("n"+name, ""), strings.ToValidUTF8("p"+password, "")
		u, err := readUsers([]string{"KAFKA_CONTROLLER_USER=" + name, "KAFKA_CONTROLLER_PASSWORD=" + password})
		if err != nil {
			t.Fatal(err)
		}
		entry, err := auth.ParseLoginEntry(loginEntry(auth.Plain, u.controllers, nil))
		if err != nil || len(entry.Options) != 3 || entry.Options["user_"+name] != password {
			t.Errorf("%+v, %v", entry, err)
		}
	})
}
