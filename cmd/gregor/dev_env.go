package main

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/config/image"
)

// environment returns the variables that configure the brokers. gregor dev shares its environment with the application under
// test, whose KAFKA_... variables may mean something else. So a variable that the broker rejects is left out, with a warning.
func (d *devCluster) environment(environ, settings []string) []string {
	if d.ignoreEnv {
		return slices.DeleteFunc(environ, func(entry string) bool {
			return strings.HasPrefix(entry, "KAFKA_") || strings.HasPrefix(entry, "GREGOR_")
		})
	}
	rejected := map[string]error{}
	check := func() error {
		_, _, err := image.ReadConfig("", settings, withoutVariables(environ, rejected))
		return err
	}
	err := check()
	if err == nil {
		return environ
	}
	variables := image.Variables(environ)
	for _, p := range variables {
		rejected[p.Name] = err
	}
	if check() != nil {
		return environ // the variables are not the cause
	}
	// A value may be valid only together with another, so each variable is tried again until no more are accepted.
	for accepted := true; accepted; {
		accepted = false
		for _, p := range variables {
			if rejected[p.Name] == nil {
				continue
			}
			delete(rejected, p.Name)
			if err := check(); err != nil {
				rejected[p.Name] = err
			} else {
				accepted = true
			}
		}
	}
	for _, p := range variables {
		if err := rejected[p.Name]; err != nil {
			fmt.Fprintf(d.logTo, "warning: %s is ignored, because it is not a valid broker setting: %s\n", p.Name, strings.Join(strings.Fields(err.Error()), " "))
		}
	}
	return withoutVariables(environ, rejected)
}

func withoutVariables(environ []string, names map[string]error) []string {
	return slices.DeleteFunc(slices.Clone(environ), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return names[name] != nil
	})
}

// listAppliedVariables names the variables that change the brokers. It prints no values, which may be passwords.
func listAppliedVariables(out io.Writer, values *config.Values, environ []string) {
	var applied []string
	for _, p := range image.Variables(environ) {
		if k := config.BrokerKey(p.Key); k != nil && values.Origin(p.Key).Source == image.VariableSource(p.Name) {
			applied = append(applied, p.Name)
		}
	}
	if len(applied) > 0 {
		fmt.Fprintf(out, "The brokers take settings from %s. Add --ignore-env if these variables are meant for your application.\n", strings.Join(applied, ", "))
	}
}

// aboutOverrides keeps the warnings about settings that the user gave with --override. The other warnings
// concern the defaults of gregor dev, or variables that belong to the application.
func aboutOverrides(warnings []config.Warning, overrides []string) []config.Warning {
	return slices.DeleteFunc(warnings, func(w config.Warning) bool {
		return !slices.ContainsFunc(overrides, func(override string) bool {
			key, _, _ := strings.Cut(override, "=")
			return strings.TrimSpace(key) == w.Key
		})
	})
}
