package cli

import (
	"fmt"
	"strings"

	"github.com/gregor-broker/gregor/admin/aclcheck"
	"github.com/gregor-broker/gregor/auth"
)

// WarnOfPrincipal prints a warning if the principal of an ACL cannot match any client. Brokers store
// such an ACL, as Kafka does.
//
// Deprecated: the commands no longer call this method.
func (s *Session) WarnOfPrincipal(principal string) {
	s.warnOfACL(aclcheck.Principal(strings.TrimSpace(principal), auth.MisspeltName, false))
}

// WarnOfHost prints a warning if the host of an ACL cannot match any client. Brokers check ranges themselves.
//
// Deprecated: the commands no longer call this method.
func (s *Session) WarnOfHost(host string) {
	s.warnOfACL(aclcheck.Host(strings.TrimSpace(host)))
}

func (s *Session) warnOfACL(p aclcheck.Problem) {
	if p.Text != "" {
		fmt.Fprintln(s.Err, "warning:", p.Text)
	}
}
