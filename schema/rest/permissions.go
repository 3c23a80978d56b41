package rest

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/broker/webaccess"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/schema/registry"
)

// A request is authorized in two places. The broker that receives it checks what the path names. Only the
// leader knows which subjects an id, an alias or a list leads to, so the leader checks those.

// scope says whose ACLs can allow a route, besides the ACLs of the topic, which apply to every route.
type scope int

const (
	// wholeRegistry accepts only the topic's ACLs. The route can affect other teams' subjects, or make records unreadable.
	// Modes belong here because a subject in the mode IMPORT can use up the ids that all subjects share.
	wholeRegistry scope = iota
	// oneSubject accepts the ACLs of the subject in the path.
	oneSubject
	// someSubjects accepts the ACLs of any subject. The route's function checks each subject that it shows or changes.
	someSubjects
)

// operations are the ACL operations of which each kind of request needs one.
var operations = map[right][]metadata.ACLOperation{
	read: {metadata.ACLRead}, write: {metadata.ACLWrite}, configure: {metadata.ACLAlterConfigs},
	describe: {metadata.ACLRead, metadata.ACLDescribeConfigs},
}

const forbidden registry.Code = 40301

// permissions answers what one client may do in one request. Nil permissions allow every subject.
type permissions struct {
	gate  *webaccess.Gate
	who   webaccess.Client
	route *route
	call  *call
}

// authorize checks a request at the broker that receives it, and tells the leader whose permissions are left to check.
func (s *Server) authorize(who webaccess.Client, r *route, c *call) error {
	a := s.gate.Authorizer()
	if a == nil || r.needs == nothing {
		return nil
	}
	p, client := &permissions{gate: s.gate, who: who, route: r, call: c}, access.ClientOf(who)
	if r.on == wholeRegistry || !a.DistinguishesSubjects(client) {
		return p.requireTopic()
	}
	c.Client = &who
	// The ACLs of the topic alone would deny such a request.
	bySubjectOnly := !p.has(func(o metadata.ACLOperation) bool {
		return a.Foresee(client, access.Question{Operation: o, Type: metadata.ACLTopic, Name: Topic}).Allowed
	})
	context, path, _ := splitContext(c.Path) // parse has checked the context
	// Below /contexts/NAME, the routes of the global settings show the settings of that context.
	if r.on == someSubjects && (r.needs != describe || context == registry.DefaultContext) {
		if bySubjectOnly && p.has(func(o metadata.ACLOperation) bool { return a.AllowsSomeSubject(client, o) }) {
			return nil
		}
		return p.requireTopic()
	}
	names, _ := r.match(path)
	subject := registry.JoinSubject(context, names["subject"])
	if _, name := registry.SplitSubject(subject); name == "" && r.needs != describe { // changes a whole context
		return p.requireTopic()
	}
	return p.require(subject)
}

// has reports whether allows accepts the operations that the request needs.
func (p *permissions) has(allows func(metadata.ACLOperation) bool) bool {
	// Forcing a schema in is the same as setting the level NONE for a moment.
	forces := p.route.needs == write && p.route.method == http.MethodPost && p.call.flag("force")
	return slices.ContainsFunc(operations[p.route.needs], allows) && (!forces || slices.ContainsFunc(operations[configure], allows))
}

// auditName is the request's name in the audit log.
func (p *permissions) auditName() string {
	return "SchemaRegistry:" + p.route.method + ":/" + p.route.path
}

func (p *permissions) denial(resource string) error {
	return &registry.Error{Code: forbidden, Message: p.who.Principal.String() + " is not authorized for this request: see the ACLs of the topic " + resource}
}

func (p *permissions) requireTopic() error {
	if p.has(func(o metadata.ACLOperation) bool {
		return p.gate.Allows(p.who, p.auditName(), o, metadata.ACLTopic, Topic)
	}) {
		return nil
	}
	return p.denial(Topic)
}

// require fails unless the request is allowed on a subject, and writes the audit log.
func (p *permissions) require(subject string) error {
	if p == nil || p.has(func(o metadata.ACLOperation) bool { return p.gate.AllowsSubject(p.who, p.auditName(), o, subject) }) {
		return nil
	}
	return p.denial(access.SubjectPrefix + shorten(subject))
}

// allowsRequest is require without the audit log.
func (p *permissions) allowsRequest(subject string) bool {
	return p == nil || p.has(func(o metadata.ACLOperation) bool { return p.foresees(o, subject) })
}

// hides reports whether a response must leave a subject out.
func (p *permissions) hides(subject string) bool { return !p.foresees(metadata.ACLRead, subject) }

func (p *permissions) hidesVersion(v *registry.Version) bool { return p.hides(v.Subject) }

func (p *permissions) foresees(o metadata.ACLOperation, subject string) bool {
	return p == nil || p.gate.Authorizer() == nil || p.gate.Authorizer().ForeseeSubject(access.ClientOf(p.who), o, subject).Allowed
}

// requireReferences protects the subjects that a schema refers to, directly or not: a response can show their schemas, and
// a reference keeps their owners from deleting them. WRITE is enough, as the response to a registration shows the schema too.
func (p *permissions) requireReferences(s *registry.State, from string, refs []registry.Ref) error {
	if p == nil {
		return nil
	}
	for _, subject := range s.ReferencedSubjects(from, refs) {
		if !p.foresees(metadata.ACLWrite, subject) && !p.gate.AllowsSubject(p.who, p.auditName(), metadata.ACLRead, subject) {
			return p.denial(access.SubjectPrefix + shorten(subject))
		}
	}
	return nil
}

// readable returns a version that has the id of v and that the client may read, or nil. Subjects with the same schema share an id.
func (p *permissions) readable(s *registry.State, v *registry.Version) *registry.Version {
	if !p.hidesVersion(v) {
		return v
	}
	if others := slices.DeleteFunc(s.Sharing(v, true), p.hidesVersion); len(others) > 0 {
		return others[0]
	}
	return nil
}

// denyID records that the client may read no subject of an id. Only the audit log names the subject.
func (p *permissions) denyID(v *registry.Version) error {
	p.gate.AllowsSubject(p.who, p.auditName(), metadata.ACLRead, v.Subject)
	return &registry.Error{Code: forbidden, Message: p.who.Principal.String() + " may read no subject that has this schema"}
}

// guardingAliases makes each step of a request check the subject that an alias in the path stands for. Otherwise
// a client could point an alias of its own at another team's subject. Settings and keys do not follow aliases.
func (r *request) guardingAliases(run func(context.Context, change) (any, error)) func(context.Context, change) (any, error) {
	if r.permissions == nil || !strings.Contains(r.permissions.route.path, "subjects/{subject}") {
		return run
	}
	return func(ctx context.Context, f change) (any, error) {
		return run(ctx, func(s *registry.State) (any, []registry.Record, error) {
			if target := r.aliased(s); target != r.subject() {
				if err := r.permissions.require(target); err != nil {
					return nil, nil, err
				}
			}
			return f(s)
		})
	}
}
