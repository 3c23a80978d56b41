package webaccess

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/metadata"
)

// Options say whom a Gate knows.
type Options struct {
	// Plain are the users of PLAIN, Mechanisms those of SCRAM that count, and Scram finds
	// their credentials, nil if there is none.
	Plain      []auth.PlainUsers
	Mechanisms []string
	Scram      func(mechanism, user string, token bool) *auth.ScramCredential
	// Certificates is the listener whose certificate is served; nil where there is no TLS. Its rules
	// for clients' certificates hold, and so do those of MoreCertificates.
	Certificates     *secure.Listener
	MoreCertificates []*secure.Listener
	// Tokens are the listeners whose bearer tokens count. TokenRejected is told why none of them accepted a token, and may be nil.
	Tokens        []TokenListener
	TokenRejected func(from netip.Addr, reason string)
	// Welcome says whom Kafka's listeners serve at the moment. Nil stands for no stranger.
	Welcome func() Welcome
	// Authorizer is nil if every request is allowed.
	Authorizer *access.Authorizer
	// Testing says that the broker is for tests.
	Testing bool
	// Failed is told of each wrong user or password, but not when a client repeats it. It may be nil.
	Failed func(from netip.Addr)
	// Now replaces the clock.
	Now func() time.Time
}

// Welcome says whom a broker's listeners serve. A dynamic ssl.client.auth changes it.
type Welcome struct {
	// Strangers says that the broker serves clients from elsewhere that do not say who they
	// are. LocalStrangers says so of clients on this machine.
	Strangers, LocalStrangers bool
	// Logins says that the clients of at least one listener have to say who they are.
	Logins bool
}

// Gate knows the broker's users. Its methods may be called from any goroutine.
type Gate struct {
	o        Options
	https    secure.SharedPort
	proofs   proofs
	attempts attempts
	wrong    wrongPasswords
	// outOfTurn counts the passwords that were looked at before their turn, and did not log in.
	outOfTurn attempts
	// hashing holds a token while a password is checked, waiting counts who wants it.
	hashing chan struct{}
	waiting atomic.Int32
}

// New returns a Gate.
func New(o Options) *Gate {
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Welcome == nil {
		o.Welcome = func() Welcome { return Welcome{} }
	}
	g := &Gate{o: o, proofs: newProofs(), hashing: make(chan struct{}, 1)}
	g.attempts.now, g.outOfTurn.now, g.wrong.now = o.Now, o.Now, o.Now
	if o.Certificates.HTTPS() != nil {
		g.https = append(secure.SharedPort{o.Certificates}, o.MoreCertificates...)
	}
	return g
}

// Client is who sent a request.
type Client = auth.Requester

var (
	// ErrLogin says that the client has to prove who it is, or failed to.
	ErrLogin = errors.New("a user name and password of the broker are needed")
	// ErrBusy says that too many passwords are being checked.
	ErrBusy = errors.New("too many logins at once; try again in a moment")
)

// wrongPasswordError is ErrLogin for somebody who has given a password.
type wrongPasswordError struct{}

func (wrongPasswordError) Error() string { return "the user name or the password is wrong" }
func (wrongPasswordError) Unwrap() error { return ErrLogin }

// TooManyError means that a client is guessing passwords. Even the correct password is rejected
// until Wait has elapsed.
type TooManyError struct{ Wait time.Duration }

func (e *TooManyError) Error() string {
	return fmt.Sprintf("too many failed logins from this address for this user or for all users; try again in %d s", e.seconds())
}

func (e *TooManyError) seconds() int { return int(e.Wait/time.Second) + 1 }

// Refuse sets the response headers for a client that Authenticate or Login rejected, and
// returns the response's status.
func Refuse(h http.Header, err error) (status int) {
	var many *TooManyError
	switch {
	case errors.As(err, &many):
		h.Set("Retry-After", strconv.Itoa(many.seconds()))
		return http.StatusTooManyRequests
	case errors.Is(err, rejectedTokenError{}):
		h.Set("WWW-Authenticate", `Bearer realm="gregor", error="invalid_token"`)
		return http.StatusUnauthorized
	case errors.Is(err, ErrLogin):
		h.Set("WWW-Authenticate", `Basic realm="gregor", charset="UTF-8"`)
		return http.StatusUnauthorized
	}
	h.Set("Retry-After", "1")
	return http.StatusServiceUnavailable
}

// Authenticate says who sent a request: the user whose password (HTTP Basic) or bearer token it has, or else the
// holder of the client certificate, or else User:ANONYMOUS. It returns ErrLogin for a wrong password or token, and
// for an anonymous request if the action needs a login or MayBeRebound holds.
func (g *Gate) Authenticate(r *http.Request, action auth.HTTPAction) (Client, error) {
	c := Client{Principal: auth.Anonymous, Address: hostOf(r)}
	var err error
	if r.Header.Get("Authorization") != "" {
		who, err := g.credentialsHolder(r)
		c.Principal, c.Groups = who.Principal, who.Groups
		return c, err
	}
	policy, from := g.Policy(), originOf(r)
	if r.TLS != nil && g.https != nil {
		if c.Principal, err = g.https.Holder(*r.TLS); err != nil {
			return c, fmt.Errorf("%w: %w", ErrLogin, err)
		}
		// The handshake lets a client without the required certificate through for the sake of another
		// listener's passwords. Without a password that client is kept out as strictly as with an authorizer.
		if action == auth.UseAPI && g.o.Certificates.Misses(*r.TLS) {
			policy.Authorizes = true
		}
	}
	switch anonymous := c.Principal.Is(auth.Anonymous); {
	case anonymous && MayBeRebound(r):
		return c, errForeignHost
	case anonymous && policy.NeedsLogin(action, from):
		return c, ErrLogin
	}
	return c, nil
}

// LacksCredentials reports whether err, which Authenticate returned for r, only says that the action needs a login.
func LacksCredentials(r *http.Request, err error) bool {
	return errors.Is(err, ErrLogin) && r.Header.Get("Authorization") == "" && !MayBeRebound(r)
}

// credentialsHolder checks a request's Authorization header.
func (g *Gate) credentialsHolder(r *http.Request) (auth.Identity, error) {
	if user, password, ok := r.BasicAuth(); ok {
		principal, err := g.Login(r.Context(), hostOf(r), user, password)
		return auth.Identity{Principal: principal}, err
	}
	who, err := g.TokenIdentity(r)
	if err == nil && who.Principal.Is(auth.Anonymous) {
		return who, ErrLogin
	}
	return who, err
}

// Policy has the facts that decide at the moment which requests need a login.
func (g *Gate) Policy() auth.HTTPPolicy {
	w := g.o.Welcome()
	return auth.HTTPPolicy{
		AnonymousRemote: w.Strangers, AnonymousLocal: w.LocalStrangers, Authenticates: w.Logins,
		Authorizes: g.o.Authorizer != nil, Testing: g.o.Testing,
	}
}

func originOf(r *http.Request) auth.HTTPOrigin { return auth.OriginOf(r.RemoteAddr, r.Host, r.Header) }

// hostOf is the address that a request comes from.
func hostOf(r *http.Request) netip.Addr {
	from, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		return netip.Addr{}
	}
	return from.Addr().Unmap().WithZone("")
}

// Login checks a user's password for a client at an address.
func (g *Gate) Login(ctx context.Context, from netip.Addr, user, password string) (auth.Principal, error) {
	if user == "" || password == "" {
		return auth.Principal{}, ErrLogin
	}
	// Who was let in before from an address is not held up by others who guess behind it. A password
	// that is only known from elsewhere has to wait, or guessers would learn when they are right.
	key := g.proofs.key(user, password)
	keyHere := g.proofs.keyAt(key, from)
	if g.remembered(user, password, keyHere) != nil {
		return auth.User(user), nil
	}
	if g.wrong.has(keyHere, g.Stamp(user)) {
		return auth.Principal{}, wrongPasswordError{}
	}
	if wait := g.attempts.pending(from, user); wait > 0 {
		return auth.Principal{}, &TooManyError{wait}
	}
	p, err := g.check(ctx, from, user, password, key)
	switch {
	case err != nil:
		return auth.Principal{}, err
	case p == nil:
		if g.o.Failed != nil {
			g.o.Failed(from)
		}
		return auth.Principal{}, wrongPasswordError{}
	}
	g.proofs.put(keyHere, p)
	return auth.User(user), nil
}

func (g *Gate) remembered(user, password string, key proofKey) *proof {
	if p := g.proofs.get(key); p != nil && g.fits(user, password, p) {
		return p
	}
	return nil
}

// fits says whether what proved a password once still does: the user may be gone, or have
// another password now.
func (g *Gate) fits(user, password string, p *proof) bool {
	if p.mechanism == auth.Plain {
		return g.plain(user, password)
	}
	c := g.o.Scram(p.mechanism, user, false)
	return c != nil && c.Iterations == p.iterations && bytes.Equal(c.Salt, p.salt) && c.Fits(p.mechanism, p.salted)
}

// Stamp changes when a user's passwords change or the user is deleted. A caller that keeps a user
// logged in compares the current stamp with the stamp at the time of the login.
func (g *Gate) Stamp(user string) string {
	m := hmac.New(sha256.New, g.proofs.secret)
	add := func(part []byte) {
		_, _ = m.Write(binary.BigEndian.AppendUint64(nil, uint64(len(part)))) // a hash's Write never fails
		_, _ = m.Write(part)
	}
	for _, users := range g.o.Plain {
		add([]byte(users[user]))
	}
	for _, mechanism := range g.o.Mechanisms {
		if c := g.o.Scram(mechanism, user, false); c != nil {
			add(c.Salt)
			add(c.StoredKey)
		} else {
			add(nil)
		}
	}
	return string(m.Sum(nil))
}

func (g *Gate) plain(user, password string) bool {
	found := false
	for _, users := range g.o.Plain {
		found = users.Knows(user, password) || found
	}
	return found
}

// mostWaiting is how many logins may wait for others.
const mostWaiting = 64

// check returns what proves a password, nil if it is wrong.
func (g *Gate) check(ctx context.Context, from netip.Addr, user, password string, key proofKey) (p *proof, err error) {
	// A guesser learns from having to wait that he is wrong, and can hang up before his attempt counts.
	// So answers out of turn have a limit of their own. Beyond it nobody is refused, but all wait.
	if g.outOfTurn.take(from, user) > 0 {
		return g.checkInTurn(ctx, from, user, password, key)
	}
	if p = g.withoutHashing(user, password, key); p == nil {
		p, err = g.checkInTurn(ctx, from, user, password, key)
	}
	if p != nil {
		g.outOfTurn.giveBack(from, user)
	}
	return p, err
}

func (g *Gate) withoutHashing(user, password string, key proofKey) *proof {
	if g.plain(user, password) {
		return &proof{mechanism: auth.Plain}
	}
	return g.remembered(user, password, key)
}

func (g *Gate) checkInTurn(ctx context.Context, from netip.Addr, user, password string, key proofKey) (*proof, error) {
	defer g.waiting.Add(-1)
	if g.waiting.Add(1) > mostWaiting {
		return nil, ErrBusy
	}
	select {
	case g.hashing <- struct{}{}:
		defer func() { <-g.hashing }()
	case <-ctx.Done():
		return nil, ErrBusy
	}
	keyHere, stamp := g.proofs.keyAt(key, from), g.Stamp(user) // before the check, in case the password changes meanwhile
	if g.wrong.has(keyHere, stamp) {                           // another request of the same client has just failed
		return nil, wrongPasswordError{}
	}
	// An attempt counts when it has its turn. So many guesses at once are no way around the limit,
	// and many right passwords at once do not reach it.
	if wait := g.attempts.take(from, user); wait > 0 {
		return nil, &TooManyError{wait}
	}
	if p := g.withoutHashing(user, password, key); p != nil { // another request of the same client may have found it
		g.attempts.giveBack(from, user)
		return p, nil
	}
	p, err := g.hash(user, password, key)
	if err != nil || p != nil {
		g.attempts.giveBack(from, user)
	} else {
		g.wrong.put(keyHere, stamp)
	}
	if p != nil {
		g.proofs.put(key, p)
	}
	return p, err
}

// hash tries a password with each mechanism of SCRAM.
func (g *Gate) hash(user, password string, key proofKey) (*proof, error) {
	for _, mechanism := range g.o.Mechanisms {
		c := g.o.Scram(mechanism, user, false)
		known := c != nil
		if !known { // takes as long as a user that exists
			c = &auth.ScramCredential{Iterations: auth.MinScramIterations, Salt: key[:]}
		}
		salted, err := auth.SaltPassword(mechanism, password, c.Salt, c.Iterations)
		if err != nil {
			return nil, err
		}
		if c.Fits(mechanism, salted) && known {
			return &proof{mechanism: mechanism, salt: c.Salt, iterations: c.Iterations, salted: salted}, nil
		}
	}
	return nil, nil
}

// Allows says whether a client may do something with a topic, or with the cluster as a
// whole (metadata.ACLClusterName), and writes the audit log. request is what the log calls
// the request.
func (g *Gate) Allows(c Client, request string, operation metadata.ACLOperation, on metadata.ACLResourceType, name string) bool {
	a := g.o.Authorizer
	if a == nil {
		return true
	}
	client := access.ClientOf(c)
	q := access.Question{Operation: operation, Type: on, Name: name}
	d := a.Decide(client, q)
	a.Audit(client, request, q, d, 1, true)
	return d.Allowed
}

// Mechanisms are those of SCRAM whose passwords count.
func (g *Gate) Mechanisms() []string { return g.o.Mechanisms }
