package cluster

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

const delegationSecret = "a secret"

func aclsAllowing(principal string, steps []step) (acls []metadata.ACL) {
	for _, s := range steps {
		acls = append(acls, s.of(principal, metadata.ACLAllow))
	}
	return acls
}

// everythingFor returns an ACL on all resources of each type.
func everythingFor(principal string, permission metadata.ACLPermission) []metadata.ACL {
	acls := []metadata.ACL{anyCluster(metadata.ACLAll).of(principal, permission)}
	for _, on := range []metadata.ACLResourceType{metadata.ACLTopic, metadata.ACLGroup, metadata.ACLTransactionalID, metadata.ACLDelegationToken, metadata.ACLUser} {
		acls = append(acls, right{metadata.ACLAll, on, "*"}.of(principal, permission))
	}
	return acls
}

// apiRow is one way to use an API. A row without steps is for an API that no ACL decides.
type apiRow struct {
	accessRow
	// shows is set if the API leaves out what the client may not see, instead of returning an error.
	shows func(kmsg.Response) bool
}

func (r apiRow) key() kmsg.Key { return kmsg.Key(r.request(r.versions[0]).Key()) }

// apiRows has the rows of TestEveryAPIAsksForRights, and those that this test cannot play as an anonymous client or by error codes.
func apiRows(g *guarded) (rows []apiRow) {
	for _, row := range slices.Concat(accessRows(g), shareAccessRows(g), streamsAccessRows(), signedInRows()) {
		rows = append(rows, apiRow{accessRow: row})
	}
	return append(rows, listingRows()...)
}

func signedInRows() []accessRow {
	ofBob := auth.TokenHMAC(delegationSecret, "of-bob")
	return []accessRow{
		// No ACL lets a client with groups create a token.
		{"for another user", []int16{3}, func(int16) kmsg.Request {
			return &kmsg.CreateDelegationTokenRequest{OwnerPrincipalType: new("User"), OwnerPrincipalName: new("carol")}
		}, nil},
		{"for the client", []int16{1, 3}, emptyRequest(kmsg.CreateDelegationToken), nil},
		{"of another user", []int16{1, 2}, func(int16) kmsg.Request { return &kmsg.RenewDelegationTokenRequest{HMAC: ofBob} }, nil},
		{"of another user", []int16{1, 2}, func(int16) kmsg.Request { return &kmsg.ExpireDelegationTokenRequest{HMAC: ofBob} }, nil},
		{"as a node", []int16{0}, emptyRequest(kmsg.Envelope), []step{anyCluster(metadata.ACLClusterAction)}},
		{"", []int16{0, 2}, emptyRequest(kmsg.ApiVersions), nil},
		{"", []int16{0}, emptyRequest(kmsg.GetTelemetrySubscriptions), nil},
		{"", []int16{0}, emptyRequest(kmsg.PushTelemetry), nil},
	}
}

// listingRows rely on the group g and the transactional id x, which the earlier rows create.
func listingRows() []apiRow {
	showsGroups := func(r kmsg.Response) bool { return len(r.(*kmsg.ListGroupsResponse).Groups) > 0 }
	showsBobsToken := func(r kmsg.Response) bool {
		return slices.ContainsFunc(r.(*kmsg.DescribeDelegationTokenResponse).TokenDetails,
			func(t kmsg.DescribeDelegationTokenResponseTokenDetail) bool { return t.TokenID == "of-bob" })
	}
	describeToken := step{right: right{metadata.ACLDescribe, metadata.ACLDelegationToken, "of-bob"}}
	describeOwner := step{right: right{metadata.ACLDescribeTokens, metadata.ACLUser, "User:bob"}}
	describeGroup := step{right: right{metadata.ACLDescribe, metadata.ACLGroup, "c"}}
	clusterOperations := func(int16) kmsg.Request {
		return &kmsg.DescribeClusterRequest{IncludeClusterAuthorizedOperations: true, EndpointType: 1}
	}
	topicOperations := func(int16) kmsg.Request {
		return &kmsg.MetadataRequest{IncludeTopicAuthorizedOperations: true}
	}
	return []apiRow{
		{accessRow{"by the group", []int16{0, 5}, emptyRequest(kmsg.ListGroups), []step{describeGroup}}, showsGroups},
		{accessRow{"by the cluster", []int16{5}, emptyRequest(kmsg.ListGroups), []step{anyCluster(metadata.ACLDescribe)}}, showsGroups},
		{accessRow{"by the token", []int16{1, 3}, emptyRequest(kmsg.DescribeDelegationToken), []step{describeToken}}, showsBobsToken},
		{accessRow{"by the owner", []int16{3}, emptyRequest(kmsg.DescribeDelegationToken), []step{describeOwner}}, showsBobsToken},
		{accessRow{"", []int16{0, 2}, emptyRequest(kmsg.ListTransactions), []step{onTxn(metadata.ACLDescribe)}}, func(r kmsg.Response) bool {
			return len(r.(*kmsg.ListTransactionsResponse).TransactionStates) > 0
		}},
		{accessRow{"", []int16{0, 2}, clusterOperations, []step{anyCluster(metadata.ACLDescribe), anyCluster(metadata.ACLCreate)}}, func(r kmsg.Response) bool {
			return r.(*kmsg.DescribeClusterResponse).ClusterAuthorizedOperations&(1<<metadata.ACLCreate) != 0
		}},
		{accessRow{"of all topics", []int16{8, 13}, topicOperations, []step{onTopic(metadata.ACLDescribe), onTopic(metadata.ACLRead)}}, func(r kmsg.Response) bool {
			topics := r.(*kmsg.MetadataResponse).Topics
			return len(topics) == 1 && topics[0].AuthorizedOperations&(1<<metadata.ACLRead) != 0
		}},
	}
}

// groupTrial plays rows as the user ada, who is a member of the group team.
type groupTrial struct {
	*guarded
	shareFetch accessRow
}

const permitted = "allowed"

func (g groupTrial) setACLs(acls []metadata.ACL) {
	g.clear()
	g.store(acls...)
}

// decision sends a row's request under some ACLs.
func (g groupTrial) decision(row apiRow, version int16, acls []metadata.ACL) string {
	if row.key() == kmsg.ShareAcknowledge { // needs a new share session each time
		g.setACLs(aclsAllowing("User:*", g.shareFetch.steps))
		g.denied(g.shareFetch, version)
	}
	g.setACLs(acls)
	if denied := g.denied(row.accessRow, version); len(denied) > 0 {
		return fmt.Sprint(denied)
	}
	if row.shows != nil && !row.shows(g.Ask(row.request(version), version)) {
		return "hidden"
	}
	return permitted
}

// decisions allows one permission after the other. Then it denies each permission while all users have all of them.
func (g groupTrial) decisions(row apiRow, version int16, principal string) (all []string) {
	for i := range row.steps {
		all = append(all, g.decision(row, version, aclsAllowing(principal, row.steps[:i+1])))
	}
	for _, s := range row.steps {
		all = append(all, g.decision(row, version, append(aclsAllowing("User:*", row.steps), s.of(principal, metadata.ACLDeny))))
	}
	return all
}

// expectNoEffect fails if an ACL for the user or for the group changes the result of a request.
func (g groupTrial) expectNoEffect(name string, request func() string) {
	g.clear()
	want := request()
	for _, principal := range []string{"User:ada", "Group:team"} {
		for _, permission := range []metadata.ACLPermission{metadata.ACLAllow, metadata.ACLDeny} {
			g.setACLs(everythingFor(principal, permission))
			if got := request(); got != want {
				g.T.Errorf("%s: got %s with %s for %s, and %s without ACLs", name, got, permission, principal, want)
			}
		}
	}
}

func (g groupTrial) play(row apiRow, version int16) {
	name := fmt.Sprintf("%s v%d %s", row.key().Name(), version, row.what)
	if len(row.steps) == 0 {
		g.expectNoEffect(name, func() string { return fmt.Sprint(codesIn(reflect.ValueOf(g.Ask(row.request(version), version)))) })
		return
	}
	user, group := g.decisions(row, version, "User:ada"), g.decisions(row, version, "Group:team")
	allowsAndDenies := user[len(row.steps)-1] == permitted && user[len(user)-1] != permitted
	if !allowsAndDenies || !slices.Equal(user, group) {
		g.T.Errorf("%s: the user gets %v, and the group %v", name, user, group)
	}
}

func TestGroupACLsDecideEveryAPIAsUserACLs(t *testing.T) {
	issuer := startIssuer(t)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		g := groupTrial{guarded: issuer.startForMember(t, c, "delegation.token.secret.key="+delegationSecret)}
		const never = 1 << 60
		ofBob := metadata.Token{ID: "of-bob", Owner: "User:bob", Requester: "User:bob", Expires: never, Most: never}
		if _, err := g.node.Controller.ChangeTokens(t.Context(), []metadata.TokenChange{{New: &ofBob}}); err != nil {
			t.Fatal(err)
		}
		rows := apiRows(g.guarded)
		g.shareFetch = rows[slices.IndexFunc(rows, func(row apiRow) bool { return row.key() == kmsg.ShareFetch })].accessRow
		played := map[kmsg.Key]bool{}
		for _, row := range rows {
			for _, version := range testutil.Size(row.versions[len(row.versions)-1:], row.versions) {
				g.play(row, version)
			}
			played[row.key()] = true
		}
		g.expectNoEffect("a login", func() string { return presentToken(g.Client, issuer.member("team")) })
		played[kmsg.SASLHandshake], played[kmsg.SASLAuthenticate] = true, true

		for key := range int16(kmsg.MaxKey + 1) {
			if served := g.node.Handler.API(key) != nil; served != played[kmsg.Key(key)] {
				t.Errorf("%s is served: %t, and has a row: %t", kmsg.NameForKey(key), served, !served)
			}
		}
	})
}
