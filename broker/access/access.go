// Package access authorizes requests, as Apache Kafka's StandardAuthorizer does, and
// writes the audit log.
//
// An Authorizer has no state of its own except counters: super users come from the
// configuration, and ACLs from the cluster metadata at the time of each check. An
// Authorizer is safe for concurrent use.
package access

import (
	"fmt"
	"net/netip"
	"strings"
	"sync/atomic"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
)

// StandardAuthorizer is the one class that authorizer.class.name may name.
const StandardAuthorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"

// Authorizer decides whether clients have permission for the operations that they request.
type Authorizer struct {
	acls       func() *metadata.ACLSet
	superUsers map[string]bool
	// everyone opens resources without any entry to everybody.
	everyone bool
	log      zerolog.Logger
	// Level is the lowest level that the log outputs, or nil if the log reports that itself.
	// Without Level, each request would write lines that are then discarded.
	Level func() zerolog.Level
	// ownLevel is the audit log's level, nil while it follows the log's.
	ownLevel atomic.Pointer[zerolog.Level]

	subjects atomic.Pointer[subjectIndex]

	allowed, denied atomic.Int64
}

// New returns the authorizer that a configuration asks for, nil if it asks for none. An
// error names the key and its place. acls returns the entries of the newest metadata.
func New(v *config.Values, acls func() *metadata.ACLSet, log zerolog.Logger) (*Authorizer, error) {
	class := strings.TrimSpace(v.String(classKey))
	if class == "" {
		return nil, nil
	}
	if class != StandardAuthorizer {
		return nil, &config.LineError{Origin: v.Origin(classKey), Key: classKey, Err: fmt.Errorf(
			"gregor has no %s; it has %s, whose ACLs you manage with kafka-acls.sh", class, StandardAuthorizer)}
	}
	a := &Authorizer{acls: acls, superUsers: map[string]bool{}, everyone: v.Bool("allow.everyone.if.no.acl.found"), log: log}
	if level, own := auditLevels[v.String("log.audit.level")]; own {
		a.SetAuditLevel(&level)
	}
	for user := range strings.SplitSeq(v.String(superUsersKey), ";") {
		if user = strings.TrimSpace(user); user == "" {
			continue
		}
		if _, err := auth.ParsePrincipal(user); err != nil {
			return nil, &config.LineError{Origin: v.Origin(superUsersKey), Key: superUsersKey, Err: fmt.Errorf("%q: %w; a semicolon stands between users", user, err)}
		}
		a.superUsers[user] = true
	}
	return a, nil
}

const (
	classKey      = "authorizer.class.name"
	superUsersKey = "super.users"
)

// Client is an auth.Requester in the form that entries are compared with. A connection keeps
// the text of its principal, so that a request allocates nothing for it.
type Client struct {
	Principal string
	Host      netip.Addr
	Groups    auth.Groups
}

// ClientOf prepares a requester for decisions.
func ClientOf(who auth.Requester) Client {
	return Client{Principal: who.Principal.String(), Host: who.Address.WithZone(""), Groups: who.Groups}
}

// ClusterAction is the right that makes a client a node of the cluster.
var ClusterAction = Question{Operation: metadata.ACLClusterAction, Type: metadata.ACLCluster, Name: metadata.ACLClusterName}

// Question is what a client wants to do. An empty name together with Anywhere asks
// for any resource of the type at all.
type Question struct {
	Operation metadata.ACLOperation
	Type      metadata.ACLResourceType
	Name      string
	Anywhere  bool
}

// IsSuperUser reports whether a principal has all permissions, regardless of ACLs.
func (a *Authorizer) IsSuperUser(principal string) bool { return a.superUsers[principal] }

// Decision is the result of an authorization check, with the deciding rule as the audit log names it.
type Decision struct {
	Allowed bool
	entry   *metadata.ACL
	rule    string
}

func (d Decision) String() string {
	if d.entry != nil {
		return "MatchingAcl(acl=" + d.entry.String() + ")"
	}
	return d.rule
}

// ByDefault reports whether neither an ACL nor super.users determined the decision.
func (d Decision) ByDefault() bool { return d.entry == nil && d.rule != superUserRule }

const superUserRule = "SuperUser"

// Foresee runs an authorization check that no client requested, and does not count the check.
func (a *Authorizer) Foresee(c Client, q Question) Decision { return a.decide(c, q) }

// AllowsAll reports whether a client may do an operation on every resource of a type, whatever its name. The checks are not counted.
func (a *Authorizer) AllowsAll(c Client, operation metadata.ACLOperation, kind metadata.ACLResourceType) bool {
	allows := func(name string) bool {
		return a.decide(c, Question{Operation: operation, Type: kind, Name: name}).Allowed
	}
	if kind == metadata.ACLCluster || a.superUsers[c.Principal] {
		return allows(metadata.ACLClusterName)
	}
	// This name has only the wildcard's ACLs, and after a prefix no literal ACL.
	const unnamed = "\x00"
	if !allows(unnamed) {
		return false
	}
	for _, acl := range a.acls().All() {
		if acl.Type == kind && (!allows(acl.Name) || !allows(acl.Name+unnamed)) {
			return false
		}
	}
	return true
}

// DeniesByName reports whether an ACL for exactly this principal denies the operation, regardless of
// ACLs for the wildcard principal.
func (a *Authorizer) DeniesByName(c Client, q Question) bool {
	verdict := a.acls().Decide(metadata.ACLQuestion{Principal: c.Principal, Host: c.Host, Operation: q.Operation, Type: q.Type, Name: q.Name, Personally: true})
	return verdict.Rule != nil && !verdict.Allowed()
}

// Decide runs an authorization check and counts the result.
func (a *Authorizer) Decide(c Client, q Question) Decision { return a.count(a.decide(c, q)) }

func (a *Authorizer) count(d Decision) Decision {
	if d.Allowed {
		a.allowed.Add(1)
	} else {
		a.denied.Add(1)
	}
	return d
}

func (a *Authorizer) decide(c Client, q Question) Decision {
	if a.superUsers[c.Principal] {
		return Decision{Allowed: true, rule: superUserRule}
	}
	asked := metadata.ACLQuestion{Principal: c.Principal, Groups: c.Groups, Host: c.Host, Operation: q.Operation, Type: q.Type, Name: q.Name}
	if q.Anywhere {
		// There is always a name without entries, unless the wildcard has some.
		// No other entries are about the empty name.
		acls := a.acls()
		asked.Name = ""
		allowed, _ := acls.AllowedSomewhere(asked)
		return a.byDefault(allowed, acls.Decide(asked).Found)
	}
	verdict := a.acls().Decide(asked)
	if verdict.Rule != nil {
		return Decision{Allowed: verdict.Allowed(), entry: verdict.Rule}
	}
	return a.byDefault(false, verdict.Found)
}

func (a *Authorizer) byDefault(allowed, found bool) Decision {
	if allowed || a.everyone && !found {
		return Decision{Allowed: true, rule: "DefaultAllow"}
	}
	return Decision{rule: "DefaultDeny"}
}

// Counts returns how many authorization checks were allowed and how many were denied.
func (a *Authorizer) Counts() (allowed, denied int64) { return a.allowed.Load(), a.denied.Load() }

// Entries returns the number of ACLs.
func (a *Authorizer) Entries() int { return a.acls().Len() }
