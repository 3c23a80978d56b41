package adminhttp

import (
	"errors"
	"io"
	"net/http"
	"slices"

	"github.com/gregor-broker/gregor/metadata/service"
)

func alive(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ok\n") }

// readiness responds with 200 when every check holds, and with 503 otherwise. With ?verbose it
// lists the checks, as Kubernetes and etcd do.
type readiness []service.Check

func (checks readiness) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	status, report := http.StatusOK, ""
	for i, c := range checks {
		if slices.ContainsFunc(checks[:i], func(earlier service.Check) bool { return earlier.Name == c.Name }) {
			continue
		}
		switch warning, failure := checks.run(c.Name); {
		case failure != nil:
			status = http.StatusServiceUnavailable
			report += "[-]" + c.Name + " failed: " + failure.Error() + "\n"
		case warning != nil:
			report += "[!]" + c.Name + " ok, but " + warning.Error() + "\n"
		default:
			report += "[+]" + c.Name + " ok\n"
		}
	}
	if _, verbose := r.URL.Query()["verbose"]; !verbose && status == http.StatusOK {
		report = "ok\n"
	}
	w.WriteHeader(status)
	_, _ = io.WriteString(w, report)
}

// run runs the checks with a name, up to the first that fails.
func (checks readiness) run(name string) (warning, failure error) {
	for _, c := range checks {
		if c.Name != name {
			continue
		}
		err := c.OK()
		if _, warns := errors.AsType[service.Warning](err); err != nil && !warns {
			return nil, err
		}
		if warning == nil {
			warning = err
		}
	}
	return warning, nil
}
