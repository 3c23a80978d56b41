package access

import (
	"fmt"
	"strings"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/internal/apiname"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/metadata"
)

// AuditLogger is Kafka's name of the audit log.
const AuditLogger = "kafka.authorizer.logger"

// auditLevels are the values of log.audit.level, but for root.
var auditLevels = map[string]zerolog.Level{"trace": zerolog.TraceLevel, "debug": zerolog.DebugLevel, "info": zerolog.InfoLevel, "off": zerolog.Disabled}

// AuditLevel is the lowest level that the audit log records.
func (a *Authorizer) AuditLevel() zerolog.Level {
	if own := a.ownLevel.Load(); own != nil {
		return *own
	}
	level := max(a.log.GetLevel(), zerolog.GlobalLevel())
	if a.Level != nil {
		level = max(level, a.Level())
	}
	return level
}

// SetAuditLevel gives the audit log a level of its own. With nil it follows the log's.
func (a *Authorizer) SetAuditLevel(level *zerolog.Level) { a.ownLevel.Store(level) }

// auditNames are the types of resources as the audit log writes them.
var auditNames = map[metadata.ACLResourceType]string{
	metadata.ACLTopic: "Topic", metadata.ACLGroup: "Group", metadata.ACLCluster: "Cluster",
	metadata.ACLTransactionalID: "TransactionalId", metadata.ACLDelegationToken: "DelegationToken", metadata.ACLUser: "User",
}

// Audit writes one line of the audit log, in Kafka's form and at its levels: a denial
// of what the client asked for at INFO, what was allowed at DEBUG, and at TRACE what the
// broker asked by itself, to leave something out or to find another way. count says how
// often the request named the resource.
func (a *Authorizer) Audit(c Client, request string, q Question, d Decision, count int, direct bool) {
	level, verdict := zerolog.TraceLevel, "Denied"
	if d.Allowed {
		verdict = "Allowed"
	}
	if direct {
		level = zerolog.InfoLevel
		if d.Allowed {
			level = zerolog.DebugLevel
		}
	}
	if level < a.AuditLevel() {
		return
	}
	// The level is a plain field, so that the level of the log does not hold the line back.
	line := a.log.Log().Stringer(zerolog.LevelFieldName, level).Str("logger", AuditLogger)
	if other := apiname.InMetrics(request); other != "" { // so that the label of a metric finds its lines; see docs/acls.md
		line.Str("api", other)
	}
	if !d.Allowed && !c.Groups.IsZero() { // shows how the provider spells the groups
		line.Str("groups", text.OneLine(text.Clip(strings.Join(c.Groups.Names(), ", "))))
	}
	line.Msg(text.OneLine(fmt.Sprintf(
		"Principal = %s is %s operation = %s from host = %s on resource = %s:LITERAL:%s for request = %s with resourceRefCount = %d based on rule %s",
		c.Principal, verdict, q.Operation, c.Host, auditNames[q.Type], q.Name, request, count, d)))
}
