package rest

import (
	"cmp"
	"encoding/json"
	"net/http"
	"strings"

	"github.com/gregor-broker/gregor/broker/webaccess"
	"github.com/gregor-broker/gregor/internal/incident"
	"github.com/gregor-broker/gregor/internal/loglimit"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/schema/registry"
)

// The routes that serializers and deserializers depend on.
const (
	registerRoute = "POST /subjects/{subject}/versions"
	lookUpRoute   = "POST /subjects/{subject}"
	readByIDRoute = "GET /schemas/ids/{id}"
)

func (r *route) String() string { return r.method + " /" + r.path }

func (r *route) changes() bool { return r.needs == write || r.needs == configure }

// observe logs a change and counts a rejection, at the broker that has received the request.
func (s *Server) observe(who webaccess.Client, r *route, c *call, out reply) {
	if out.Status < http.StatusBadRequest && !r.changes() {
		return
	}
	context, path, _ := splitContext(c.Path) // parse has checked the context
	names, _ := r.match(path)
	subject := registry.JoinSubject(context, names["subject"])
	if r.changes() {
		s.logChange(who, r, c, subject, out.Status)
	}
	if kind := incidentOf(r, out.Status); kind != "" {
		var failure struct{ Message string }
		_ = json.Unmarshal(out.Body, &failure) // an incident needs no message
		s.incidents.Add(incident.Incident{
			Kind: kind, Request: r.String(), Principal: who.Principal.String(), Host: who.Address.String(), Topic: Topic, Subject: subject,
		}, failure.Message)
	}
}

func incidentOf(r *route, status int) string {
	switch name := r.String(); {
	case status == http.StatusForbidden:
		return incident.SchemaDenied
	case name == registerRoute && (status == http.StatusConflict || status == http.StatusUnprocessableEntity):
		return incident.SchemaRejected
	case (name == lookUpRoute || name == readByIDRoute) && status == http.StatusNotFound:
		return incident.SchemaNotFound
	}
	return ""
}

// logChange logs no schema and no key.
func (s *Server) logChange(who webaccess.Client, r *route, c *call, subject string, status int) {
	log := s.calls.log
	if r.String() == registerRoute || status >= http.StatusBadRequest { // producers register their schemas at each start
		log = loglimit.WithInfo(log)
	}
	line := log.Info()
	if subject != "" {
		line.Strs("subjects", []string{text.Clip(subject)})
	}
	var setting struct{ Compatibility, Mode string }
	if r.method == http.MethodPut && json.Unmarshal(c.Body, &setting) == nil && setting.Compatibility+setting.Mode != "" {
		line.Str("to", text.Clip(cmp.Or(setting.Compatibility, setting.Mode)))
	}
	for _, flag := range []string{"permanent", "force"} {
		if c.flag(flag) {
			line.Bool(flag, true)
		}
	}
	if status >= http.StatusBadRequest {
		line.Strs("errors", []string{http.StatusText(status)})
	}
	line.Stringer("principal", who.Principal).Stringer("from", who.Address).
		Str("request", text.Clip(c.Method+" /"+strings.Join(c.Path, "/"))).Msg("a client asked to " + r.change())
}

// change says in words what a route changes.
func (r *route) change() string {
	switch area, _, _ := strings.Cut(r.path, "/"); {
	case area == "config" || area == "mode":
		return "change settings of the schema registry"
	case strings.HasPrefix(r.path, keksPath):
		return "change encryption keys"
	case r.method == http.MethodDelete:
		return "delete schemas"
	}
	return "register a schema"
}
