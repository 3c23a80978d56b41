package handler

import (
	"crypto/rand"
	"encoding/base64"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

// CreateDelegationToken (38), versions 1 to 3. Version 3 can make a token for another
// owner (KIP-373), which takes CREATE_TOKENS on that user. The token is usable on this
// broker when it is answered.
func createDelegationToken(b *Broker, r *Request) (kmsg.Response, error) {
	req := r.Body.(*kmsg.CreateDelegationTokenRequest)
	resp := req.ResponseKind().(*kmsg.CreateDelegationTokenResponse)
	resp.HMAC = []byte{}
	owner := tokenOwner(r, req)
	resp.PrincipalType, resp.PrincipalName = owner.Type, owner.Name
	resp.TokenRequesterPrincipalType, resp.TokenRequesterPrincipalName = r.Principal.Type, r.Principal.Name
	if err := mayCreateToken(b, r); err != nil {
		resp.ErrorCode = err.Code
		return resp, nil
	}
	if !owner.Is(r.Principal) && !r.Allows(need{metadata.ACLCreateTokens, metadata.ACLUser}, owner.String()) {
		resp.ErrorCode = kerr.DelegationTokenAuthorizationFailed.Code
		return resp, nil
	}
	var id [16]byte
	_, _ = rand.Read(id[:]) // it never fails
	now := b.Now().UnixMilli()
	most := min(b.Config.Int64("delegation.token.max.lifetime.ms"), math.MaxInt64-now)
	if req.MaxLifetimeMillis > 0 {
		most = min(most, req.MaxLifetimeMillis)
	}
	t := metadata.Token{
		ID: base64.RawURLEncoding.EncodeToString(id[:]), Owner: owner.String(), Requester: r.Principal.String(),
		Issued: now, Most: now + most, Expires: now + min(most, b.Config.Int64("delegation.token.expiry.time.ms")),
	}
	for _, other := range req.Renewers {
		if other.PrincipalType != auth.UserType {
			resp.ErrorCode = kerr.InvalidPrincipalType.Code
			return resp, nil
		}
		t.Renewers = append(t.Renewers, auth.User(other.PrincipalName).String())
	}
	ctx, cancel := r.withTimeout(0)
	defer cancel()
	results, err := b.Cluster.ChangeTokens(ctx, []metadata.TokenChange{{New: &t}})
	if err == nil {
		err = results[0].Err
	}
	if resp.ErrorCode = protocol.Code(err); resp.ErrorCode != 0 {
		return resp, nil
	}
	resp.IssueTimestamp, resp.ExpiryTimestamp, resp.MaxTimestamp = t.Issued, t.Expires, t.Most
	resp.TokenID, resp.HMAC = t.ID, auth.TokenHMAC(b.tokenSecret(), t.ID)
	return resp, nil
}

// tokenOwner is whom a new token is to stand for.
func tokenOwner(r *Request, req *kmsg.CreateDelegationTokenRequest) auth.Principal {
	if req.OwnerPrincipalName == nil || *req.OwnerPrincipalName == "" {
		return auth.Principal{Type: r.Principal.Type, Name: r.Principal.Name}
	}
	owner := auth.User(*req.OwnerPrincipalName)
	if req.OwnerPrincipalType != nil && *req.OwnerPrincipalType != "" {
		owner.Type = *req.OwnerPrincipalType
	}
	return owner
}
