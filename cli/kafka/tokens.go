package kafka

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/cli"
)

var tokensTool = tool{
	name:  "kafka-delegation-tokens",
	does:  "Create, renew, expire and describe delegation tokens",
	about: "This tool helps to create, renew, expire, or describe delegation tokens.",
	options: []option{
		serverOption,
		{name: "command-config", value: "file", about: "REQUIRED: the client's properties, with its credentials."},
		{name: "create", about: "Create a token. Needs --max-life-time-period."},
		{name: "renew", about: "Let a token last longer. Needs --hmac and --renew-time-period."},
		{name: "expire", about: "End a token. Needs --hmac and --expiry-time-period."},
		{name: "describe", about: "Show the tokens that this user may see."},
		{name: "owner-principal", value: "User:name", about: "The owner of the token. May be repeated with --describe."},
		{name: "renewer-principal", value: "User:name", about: "A user who may renew the token. May be repeated."},
		{name: "max-life-time-period", value: "ms", about: "How long the token can be renewed; -1 for the broker's limit."},
		{name: "renew-time-period", value: "ms", about: "How long it lasts from now; -1 for the broker's default."},
		{name: "expiry-time-period", value: "ms", about: "In how long it ends; -1 for at once."},
		{name: "hmac", value: "base64", about: "The secret of the token."},
	},
	run:    runTokens,
	failed: topicsFailed,
}

var tokenActions = []struct {
	name           string
	needs, rejects []string
	run            func(context.Context, *call, *cli.Admin) error
}{
	{"create", []string{"max-life-time-period"}, []string{"hmac", "renew-time-period", "expiry-time-period"}, createToken},
	{"renew", []string{"hmac", "renew-time-period"}, []string{"renewer-principal", "max-life-time-period", "expiry-time-period", "owner-principal"}, renewToken},
	{"expire", []string{"hmac", "expiry-time-period"}, []string{"max-life-time-period", "renew-time-period", "owner-principal"}, expireToken},
	{"describe", nil, []string{"renew-time-period", "max-life-time-period", "hmac", "expiry-time-period"}, describeTokens},
}

func runTokens(ctx context.Context, c *call) error {
	for _, action := range tokenActions {
		if !c.has(action.name) || c.given("create", "renew", "expire", "describe") != 1 {
			continue
		}
		if err := cmp.Or(c.required("bootstrap-server", "command-config"), c.required(action.needs...), c.excluded(action.name, action.rejects...)); err != nil {
			return err
		}
		return executionFailed(c.withAdmin(ctx, func(ctx context.Context, admin *cli.Admin) error { return action.run(ctx, c, admin) }))
	}
	return misused("Command must include exactly one action: --create, --renew, --expire or --describe")
}

type tokenPrincipal struct{ kind, name string }

func (p tokenPrincipal) String() string { return p.kind + ":" + p.name }

func (a *arguments) principals(option string) (out []tokenPrincipal) {
	for _, text := range a.from.values[option] {
		kind, name, ok := strings.Cut(strings.TrimSpace(text), ":")
		if !ok {
			a.err = cmp.Or(a.err, wrongArgument("expected a string in format principalType:principalName but got %s", text))
		}
		out = append(out, tokenPrincipal{kind, name})
	}
	return out
}

func (a *arguments) hmac() []byte {
	hmac, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(a.text("hmac"), "= \r\n"))
	if err != nil {
		a.err = cmp.Or(a.err, wrongArgument("--hmac: %v", err))
	}
	return hmac
}

func tokenDate(millis int64) string { return time.UnixMilli(millis).Format("2006-01-02T15:04") }

func printTokens(c *call, tokens ...kmsg.DescribeDelegationTokenResponseTokenDetail) {
	const row = "\n%-15s %-30s %-15s %-15s %-25s %-15s %-15s %-15s\n"
	fmt.Fprintf(c.Out, row, "TOKENID", "HMAC", "OWNER", "REQUESTER", "RENEWERS", "ISSUEDATE", "EXPIRYDATE", "MAXDATE")
	for _, t := range tokens {
		var renewers []tokenPrincipal
		for _, r := range t.Renewers {
			renewers = append(renewers, tokenPrincipal{r.PrincipalType, r.PrincipalName})
		}
		fmt.Fprintf(c.Out, row, t.TokenID, base64.StdEncoding.EncodeToString(t.HMAC),
			tokenPrincipal{t.PrincipalType, t.PrincipalName}, tokenPrincipal{t.TokenRequesterPrincipalType, t.TokenRequesterPrincipalName},
			bracketed(renewers), tokenDate(t.IssueTimestamp), tokenDate(t.ExpiryTimestamp), tokenDate(t.MaxTimestamp))
	}
}

func createToken(ctx context.Context, c *call, admin *cli.Admin) error {
	a, req := c.arguments(), kmsg.NewPtrCreateDelegationTokenRequest()
	renewers, owners := a.principals("renewer-principal"), a.principals("owner-principal")
	if req.MaxLifetimeMillis = a.int64("max-life-time-period"); a.err != nil {
		return a.err
	}
	if len(owners) > 0 {
		req.OwnerPrincipalType, req.OwnerPrincipalName = &owners[0].kind, &owners[0].name
	}
	var shown []kmsg.DescribeDelegationTokenResponseTokenDetailRenewer
	for _, r := range renewers {
		req.Renewers = append(req.Renewers, kmsg.CreateDelegationTokenRequestRenewer{PrincipalType: r.kind, PrincipalName: r.name})
		shown = append(shown, kmsg.DescribeDelegationTokenResponseTokenDetailRenewer{PrincipalType: r.kind, PrincipalName: r.name})
	}
	fmt.Fprintf(c.Out, "Calling create token operation with renewers :%s , max-life-time-period :%d\n", bracketed(renewers), req.MaxLifetimeMillis)
	t, err := req.RequestWith(ctx, admin)
	if err == nil {
		err = cli.Refusal(t.ErrorCode, nil)
	}
	// The response has no message, and Kafka's text for the code names only Kafka's causes.
	if errors.Is(err, kerr.DelegationTokenRequestNotAllowed) && strings.EqualFold(c.adminProperties["sasl.mechanism"], auth.OAuthBearer) {
		err = cli.Refusal(t.ErrorCode, new("A client whose OAuth token has groups cannot create a delegation token, which would escape each DENY "+
			"for these groups. Let the application authenticate with OAuth, or as a SCRAM user."))
	}
	if err != nil {
		return err
	}
	fmt.Fprintln(c.Out, "Created delegation token with tokenId :", t.TokenID)
	printTokens(c, kmsg.DescribeDelegationTokenResponseTokenDetail{
		TokenID: t.TokenID, HMAC: t.HMAC, PrincipalType: t.PrincipalType, PrincipalName: t.PrincipalName, Renewers: shown,
		TokenRequesterPrincipalType: t.TokenRequesterPrincipalType, TokenRequesterPrincipalName: t.TokenRequesterPrincipalName,
		IssueTimestamp: t.IssueTimestamp, ExpiryTimestamp: t.ExpiryTimestamp, MaxTimestamp: t.MaxTimestamp,
	})
	return nil
}

func renewToken(ctx context.Context, c *call, admin *cli.Admin) error {
	return c.changeExpiry("renew", "renew-time-period", func(hmac []byte, period int64) (int64, error) {
		resp, err := (&kmsg.RenewDelegationTokenRequest{HMAC: hmac, RenewTimeMillis: period}).RequestWith(ctx, admin)
		if err != nil {
			return 0, err
		}
		return resp.ExpiryTimestamp, cli.Refusal(resp.ErrorCode, nil)
	})
}

func expireToken(ctx context.Context, c *call, admin *cli.Admin) error {
	return c.changeExpiry("expire", "expiry-time-period", func(hmac []byte, period int64) (int64, error) {
		resp, err := (&kmsg.ExpireDelegationTokenRequest{HMAC: hmac, ExpiryPeriodMillis: period}).RequestWith(ctx, admin)
		if err != nil {
			return 0, err
		}
		return resp.ExpiryTimestamp, cli.Refusal(resp.ErrorCode, nil)
	})
}

func (c *call) changeExpiry(verb, option string, ask func(hmac []byte, period int64) (expiry int64, _ error)) error {
	a := c.arguments()
	hmac, period := a.hmac(), a.int64(option)
	if a.err != nil {
		return a.err
	}
	fmt.Fprintf(c.Out, "Calling %s token operation with hmac :%s , %s-time-period :%d\n", verb, a.text("hmac"), verb, period)
	expiry, err := ask(hmac, period)
	if err == nil {
		fmt.Fprintf(c.Out, "Completed %s operation. New expiry date : %s", verb, tokenDate(expiry))
	}
	return err
}

func describeTokens(ctx context.Context, c *call, admin *cli.Admin) error {
	a, req := c.arguments(), kmsg.NewPtrDescribeDelegationTokenRequest()
	owners, whose := a.principals("owner-principal"), "current user."
	if a.err != nil {
		return a.err
	}
	if len(owners) > 0 {
		whose = "owners: " + bracketed(owners)
	}
	// Without owners the list stays null, which means all. An empty one would mean none.
	for _, o := range owners {
		req.Owners = append(req.Owners, kmsg.DescribeDelegationTokenRequestOwner{PrincipalType: o.kind, PrincipalName: o.name})
	}
	fmt.Fprintln(c.Out, "Calling describe token operation for", whose)
	resp, err := req.RequestWith(ctx, admin)
	if err == nil {
		err = cli.Refusal(resp.ErrorCode, nil)
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(c.Out, "Total number of tokens : %d", len(resp.TokenDetails))
	printTokens(c, resp.TokenDetails...)
	return nil
}
