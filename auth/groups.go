package auth

import (
	"fmt"
	"strings"

	"github.com/gregor-broker/gregor/internal/usergroup"
)

// Groups are the groups in a user's OAuth token. An ACL for Group:NAME applies to the members of that group.
type Groups = usergroup.Set

// groups reads a claim that is a text or a list of texts. A token without the claim has no groups.
func (c Claims) groups(claim string) (Groups, error) {
	if claim == "" {
		return Groups{}, nil
	}
	value := c.nested(claim)
	if value == nil && c.leavesOut(claim) {
		return Groups{}, fmt.Errorf("the provider has left the claim %s out of the token, as Entra ID does above 200 groups: "+
			"use roles, or only the groups that are assigned to the application", claim)
	}
	names, ok := texts(value)
	if !ok {
		return Groups{}, fmt.Errorf("the token's claim %s is neither a text nor a list of texts", claim)
	}
	groups, err := usergroup.New(names...)
	if err != nil {
		return Groups{}, fmt.Errorf("the token's claim %s: %w", claim, err)
	}
	return groups, nil
}

// nested returns the claim with exactly this name, which may be a URL. If there is none, dots descend into objects, as in
// realm_access.roles.
func (c Claims) nested(name string) any {
	if value, found := c[name]; found {
		return value
	}
	for dot := strings.LastIndexByte(name, '.'); dot >= 0; dot = strings.LastIndexByte(name[:dot], '.') {
		if object, ok := c[name[:dot]].(map[string]any); ok {
			return Claims(object).nested(name[dot+1:])
		}
	}
	return nil
}

// leavesOut reports whether the token says that a claim exists elsewhere (OpenID Connect Core, section 5.6.2, and Entra ID's
// hasgroups). The holder of such a token would escape each DENY for a group.
func (c Claims) leavesOut(claim string) bool {
	elsewhere, _ := c["_claim_names"].(map[string]any)
	return elsewhere[claim] != nil || claim == "groups" && fmt.Sprint(c["hasgroups"]) == "true"
}
