package console

import (
	"cmp"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/metadata"
)

type aclRow struct{ Principal, Host, Operation, Permission, Type, Pattern, Name string }

type userRow struct {
	Name       string
	Mechanisms []string
}

// quotaRow is one limit, with the address of the form that changes it.
type quotaRow struct{ Entity, Limit, Form string }

type accessBody struct {
	Query                          string
	ACLs                           []aclRow
	Users                          []userRow
	Quotas                         []quotaRow
	Pager, UsersPager, QuotasPager pager
	// Why says what the viewer does not see.
	ACLsWhy, UsersWhy, QuotasWhy string
}

// why is the reason for an empty part of the page.
func why(err error) string {
	if err == nil {
		return ""
	}
	return reason(err)
}

var aclKeys = []sortKey[aclRow]{
	ascending("principal", func(r aclRow) string { return r.Principal }).byDefault(),
	ascending("permission", func(r aclRow) string { return r.Permission + " " + r.Operation }),
	ascending("resource", func(r aclRow) string { return r.Type + " " + r.Name }),
	ascending("host", func(r aclRow) string { return r.Host }),
}

var userKeys = []sortKey[userRow]{
	ascending("name", func(r userRow) string { return r.Name }).byDefault(),
}

var quotaRowKeys = []sortKey[quotaRow]{
	ascending("name", func(r quotaRow) string { return r.Entity }).byDefault(),
}

func showAccess(v *visit) (*view, error) {
	b := &accessBody{Query: strings.TrimSpace(v.FormValue("q"))}
	acls, err := v.acls(b.Query)
	b.ACLs, b.Pager = sortedPage(v, "from", acls, aclKeys)
	b.ACLsWhy = why(err)
	users, err := v.users()
	b.Users, b.UsersPager = sortedPage(v, "users", slices.DeleteFunc(users, func(u userRow) bool { return !contains(u.Name, b.Query) }), userKeys)
	b.UsersWhy = why(err)
	quotas, err := v.quotas()
	b.Quotas, b.QuotasPager = sortedPage(v, "quotas", slices.DeleteFunc(quotas, func(q quotaRow) bool { return !contains(q.Entity, b.Query) }), quotaRowKeys)
	b.QuotasWhy = why(err)
	return &view{template: "access", Title: "Access", Section: "access", Body: b}, nil
}

// words makes Kafka's names readable: TRANSACTIONAL_ID becomes transactional id.
func words(name string) string { return strings.ToLower(strings.ReplaceAll(name, "_", " ")) }

func (v *visit) acls(query string) ([]aclRow, error) {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.Version = 3
	req.ResourceType, req.ResourcePatternType, req.Operation, req.PermissionType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny, kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	resp, err := ask[*kmsg.DescribeACLsResponse](v, v.site.o.BrokerID, req)
	if err != nil {
		return nil, err
	}
	var rows []aclRow
	for _, r := range resp.Resources {
		for _, a := range r.ACLs {
			rows = append(rows, aclRow{a.Principal, a.Host, wordOf(a.Operation), words(a.PermissionType.String()), words(r.ResourceType.String()), words(r.ResourcePatternType.String()), r.ResourceName})
		}
	}
	rows = v.searchACLs(rows, query)
	slices.SortFunc(rows, func(a, b aclRow) int {
		return cmp.Or(cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.Type, b.Type), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Operation, b.Operation))
	})
	return rows, failed(resp.ErrorCode, resp.ErrorMessage)
}

// searchACLs keeps the ACLs that contain the query, and those that apply to a resource or a user of that name through a prefix or a wildcard.
func (v *visit) searchACLs(rows []aclRow, query string) []aclRow {
	const userPrefix = auth.UserType + ":"
	isPrincipal := strings.HasPrefix(query, userPrefix) || strings.HasPrefix(query, "Group:")
	// Any name may be that of a user of the identity provider. A topic's name counts as one only if it is known as a user's name too.
	isTopic := v.img.Topic(query) != nil && (v.sees == nil || v.sees(query))
	mayBeUser := !isTopic || slices.ContainsFunc(rows, func(r aclRow) bool { return r.Principal == userPrefix+query }) ||
		slices.ContainsFunc(v.img.Scram().IDs(), func(id metadata.ScramID) bool { return id.User == query })
	return slices.DeleteFunc(rows, func(r aclRow) bool {
		return !(contains(r.Principal, query) || contains(r.Name, query) || !isPrincipal && r.covers(query) || mayBeUser && r.Principal == userPrefix+"*")
	})
}

// covers reports whether the ACL's prefix or wildcard applies to a resource.
func (r aclRow) covers(name string) bool {
	if r.Pattern == wordOf(kmsg.ACLResourcePatternTypePrefixed) {
		return strings.HasPrefix(name, r.Name)
	}
	return r.Name == "*"
}

func (v *visit) users() ([]userRow, error) {
	resp, err := ask[*kmsg.DescribeUserSCRAMCredentialsResponse](v, v.site.o.BrokerID, kmsg.NewPtrDescribeUserSCRAMCredentialsRequest())
	if err != nil {
		return nil, err
	}
	var rows []userRow
	for _, r := range resp.Results {
		row := userRow{Name: r.User}
		for _, c := range r.CredentialInfos {
			row.Mechanisms = append(row.Mechanisms, mechanismOf(c))
		}
		rows = append(rows, row)
	}
	slices.SortFunc(rows, func(a, b userRow) int { return cmp.Compare(a.Name, b.Name) })
	return rows, failed(resp.ErrorCode, resp.ErrorMessage)
}

func (v *visit) quotas() ([]quotaRow, error) {
	req := kmsg.NewPtrDescribeClientQuotasRequest()
	req.Version = 1
	resp, err := ask[*kmsg.DescribeClientQuotasResponse](v, v.site.o.BrokerID, req)
	if err != nil {
		return nil, err
	}
	var rows []quotaRow
	for _, e := range resp.Entries {
		var of []string
		form := url.Values{}
		for _, part := range e.Entity {
			if part.Name == nil {
				of = append(of, "every "+part.Type)
				form.Add("every", part.Type)
			} else {
				of = append(of, part.Type+" "+*part.Name)
				form.Set(part.Type, *part.Name)
			}
		}
		for _, limit := range e.Values {
			form.Set("key", limit.Key)
			form.Set("value", strconv.FormatFloat(limit.Value, 'f', -1, 64))
			rows = append(rows, quotaRow{strings.Join(of, ", "), limit.Key + " = " + form.Get("value"), "/ui/access/quota?" + form.Encode()})
		}
	}
	slices.SortFunc(rows, func(a, b quotaRow) int { return cmp.Or(cmp.Compare(a.Entity, b.Entity), cmp.Compare(a.Limit, b.Limit)) })
	return rows, failed(resp.ErrorCode, resp.ErrorMessage)
}
