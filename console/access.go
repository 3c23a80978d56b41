package console

import (
	"cmp"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/records"
	"github.com/gregor-broker/gregor/admin/requests"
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
	b.Users, b.UsersPager = sortedPage(v, "users", users.Without(func(u userRow) bool { return !contains(u.Name, b.Query) }), userKeys)
	b.UsersWhy = why(err)
	quotas, err := v.quotas()
	b.Quotas, b.QuotasPager = sortedPage(v, "quotas", quotas.Without(func(q quotaRow) bool { return !contains(q.Entity, b.Query) }), quotaRowKeys)
	b.QuotasWhy = why(err)
	return &view{template: "access", Title: "Access", Section: "access", Body: b}, nil
}

// words makes Kafka's names readable: TRANSACTIONAL_ID becomes transactional id.
func words(name string) string { return strings.ToLower(strings.ReplaceAll(name, "_", " ")) }

func (v *visit) acls(query string) (records.List[aclRow], error) {
	acls, err := requests.AllACLs(v.Context(), v.ownBroker())
	var rows []aclRow
	for _, a := range acls {
		rows = append(rows, aclRow{a.Principal, a.Host, wordOf(a.Operation), wordOf(a.PermissionType), wordOf(a.ResourceType), wordOf(a.ResourcePatternType), a.ResourceName})
	}
	rows = v.searchACLs(rows, query)
	slices.SortFunc(rows, func(a, b aclRow) int {
		return cmp.Or(cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.Type, b.Type), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Operation, b.Operation))
	})
	return records.List[aclRow]{Rows: rows, Complete: err == nil}, err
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

func (v *visit) users() (records.List[userRow], error) {
	users, err := requests.AllUsers(v.Context(), v.ownBroker())
	var rows []userRow
	for _, user := range users {
		row := userRow{Name: user.Name}
		for _, c := range user.Credentials {
			row.Mechanisms = append(row.Mechanisms, c.Mechanism.String())
		}
		rows = append(rows, row)
	}
	return records.List[userRow]{Rows: rows, Complete: err == nil}, err
}

func (v *visit) quotas() (records.List[quotaRow], error) {
	quotas, err := requests.FindQuotas(v.Context(), v.ownBroker(), nil, false)
	var rows []quotaRow
	for _, q := range quotas {
		var of []string
		form := url.Values{}
		for _, part := range q.Entity {
			if part.Name == nil {
				of = append(of, "every "+part.Type)
				form.Add("every", part.Type)
			} else {
				of = append(of, part.Type+" "+*part.Name)
				form.Set(part.Type, *part.Name)
			}
		}
		form.Set("key", q.Key)
		form.Set("change", q.Key)
		form.Set("value", strconv.FormatFloat(q.Value, 'f', -1, 64))
		rows = append(rows, quotaRow{strings.Join(of, ", "), q.Key + " = " + form.Get("value"), "/ui/access/quota?" + form.Encode()})
	}
	slices.SortFunc(rows, func(a, b quotaRow) int { return cmp.Or(cmp.Compare(a.Entity, b.Entity), cmp.Compare(a.Limit, b.Limit)) })
	return records.List[quotaRow]{Rows: rows, Complete: err == nil}, err
}
