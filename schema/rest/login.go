package rest

import (
	"fmt"
	"net/http"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/webaccess"
)

// openingSettings are the broker settings that allow an action without a login, unless the broker has an authorizer.
var openingSettings = map[auth.HTTPAction]string{
	auth.ReadSchemas:   "schema.registry.allow.anonymous.reads",
	auth.ChangeSchemas: "schema.registry.allow.anonymous.changes",
}

// authenticate says who sent a request. Its error names the setting that would admit an anonymous client, if there is one.
func (s *Server) authenticate(r *http.Request, route *route) (webaccess.Client, error) {
	action := s.action(route)
	who, err := s.gate.Authenticate(r, action)
	if setting := openingSettings[action]; setting != "" && webaccess.LacksCredentials(r, err) && s.gate.Authorizer() == nil {
		err = fmt.Errorf("%w, because the Kafka listeners require authentication. "+
			"Set basic.auth.credentials.source=USER_INFO and basic.auth.user.info=USER:PASSWORD in the client, or %s=true on the brokers", err, setting)
	}
	return who, err
}

// action says what a route does, for the decision whether it needs a login.
func (s *Server) action(r *route) auth.HTTPAction {
	switch {
	case r.endangersKeys():
		return auth.ChangeEncryptionKeys
	case s.anonymousChanges:
		return auth.UseAPI
	case r.changes():
		return auth.ChangeSchemas
	case s.anonymousReads, r.needs == nothing: // health checks ask for / or the version
		return auth.UseAPI
	}
	return auth.ReadSchemas
}
