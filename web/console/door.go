package console

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"github.com/gregor-broker/gregor/auth"
)

// Who may look. On a broker for tests without logins that is everybody who reaches the address.
// On others one logs in as a user of the broker, or with a link that the broker writes to its log.
// Who does not is User:ANONYMOUS: on the broker's own machine, and elsewhere if access control
// says what that user may do, but only where Kafka's clients need not say who they are either.
//
// Two things would make others look like people on this machine: a page of another site, whose
// host name leads here (DNS rebinding), and a proxy that passes on what comes from elsewhere.
// The first names a foreign host, the second says for whom it asks.

// Door says whom the site knows.
type Door struct {
	// Open lets everybody in who reaches the address.
	Open bool
	// Strangers says that the broker's clients need not say who they are, Guarded that this
	// holds for those from elsewhere too, under access control.
	Strangers, Guarded bool
	// Logins says that a listener of the broker demands a login. Changes of access need one then,
	// even where anybody may look: a password that is set here opens that listener.
	Logins bool
	// Links says from where a link from the log can be asked for and used.
	Links LinkReach
	// Current, if it is set, gives the five fields above for each request: listeners can change.
	Current func() Door
	// Login checks a user's password for somebody at an address.
	Login func(ctx context.Context, from netip.Addr, user, password string) (auth.Principal, error)
	// Mechanisms are those of SCRAM whose passwords Login and the clients' listeners take.
	Mechanisms []string
	// Stamp changes when a user's password does, which ends what was begun with the old one.
	Stamp func(user string) string
	// Operator is who comes in by a link from the log, which Tell writes there.
	Operator auth.Principal
	Tell     func(path string)
}

// LinkReach says whom a link from the log serves.
type LinkReach int

// Logs are often collected, so those who can read one need not be the broker's operators.
const (
	LinksFromAnywhere LinkReach = iota
	LinksFromThisMachine
	NoLinks
)

// takesLinks says whether the sender of a request may log in by a link from the log.
func (d *Door) takesLinks(r *http.Request) bool {
	reach := d.now().Links
	return reach == LinksFromAnywhere || reach == LinksFromThisMachine && isLocal(r) && auth.OwnHost(r.Host)
}

func isLocal(r *http.Request) bool {
	from, _ := netip.ParseAddrPort(r.RemoteAddr) // none is no loopback address
	return from.Addr().Unmap().IsLoopback() && !auth.Forwarded(r.Header)
}

// now is who comes in without a login at the moment.
func (d *Door) now() Door {
	if d.Current != nil {
		return d.Current()
	}
	return *d
}

// offersLogin says whether a login would change anything.
func (d *Door) offersLogin() bool {
	now := d.now()
	return !now.Open || now.Logins
}

// errLogin says that somebody has to log in.
var errLogin = &failure{http.StatusUnauthorized, "Log in first."}

// admit says who sends a request, or why there is nothing for them.
func (s *Site) admit(r *http.Request) (Viewer, error) {
	from, _ := netip.ParseAddrPort(r.RemoteAddr) // none is no loopback address
	who := Viewer{Principal: auth.Anonymous, Address: from.Addr().Unmap().WithZone("")}
	if l, ok := s.session(r); ok {
		who.Principal = l.who
		return who, nil
	}
	if user, password, ok := r.BasicAuth(); ok && s.o.Door.Login != nil { // a script's
		var err error
		if who.Principal, err = s.o.Door.Login(r.Context(), who.Address, user, password); err != nil {
			return Viewer{}, &failure{http.StatusUnauthorized, err.Error()}
		}
		return who, nil
	}
	if s.o.Door.Welcomes(r) {
		return who, nil
	}
	return who, errLogin
}

// Welcomes says whether a request comes in without a login.
func (d *Door) Welcomes(r *http.Request) bool {
	now := d.now()
	return auth.OwnHost(r.Host) && (now.Open || now.Strangers && (now.Guarded || isLocal(r)))
}

// session finds a login whose password has not changed since.
func (s *Site) session(r *http.Request) (login, bool) {
	l, ok := s.sessions.find(r)
	return l, ok && l.stamp == s.stamp(l.user)
}

// behindLogin guards a page that changes passwords, entries or quotas; see Door.Logins.
func behindLogin(p page) page {
	return func(v *visit) (*view, error) {
		// Without an authorizer, a link from the log begins a session of User:ANONYMOUS.
		if _, inSession := v.site.session(v.Request); v.site.o.Door.now().Logins && !inSession && v.who.Principal.Is(auth.Anonymous) {
			return nil, errLogin
		}
		return p(v)
	}
}

// loginBody is the page to log in on.
type loginBody struct {
	Next, User string
	// Link is the secret of a link from the log, Asked that one was written there.
	Link         string
	Asked, Clear bool
	// TakesLinks says that this visitor may use one.
	TakesLinks bool
	Error      string
}

// page of this site that somebody wanted to see; the overview if it is none.
func nextPage(next string) string {
	u, err := url.Parse(next)
	if err != nil || u.Scheme != "" || u.Host != "" || u.User != nil || !strings.HasPrefix(u.Path, "/ui/") || strings.Contains(next, `\`) {
		return "/ui/"
	}
	return u.RequestURI()
}

func (v *visit) loginPage(err error) *view {
	b := &loginBody{Next: nextPage(v.FormValue("next")), User: v.PostFormValue("user"), Link: v.URL.Query().Get("link"), Asked: v.URL.Query().Has("asked")}
	b.TakesLinks = v.site.o.Door.takesLinks(v.Request)
	b.Clear = v.TLS == nil && !isLocal(v.Request) && !strings.EqualFold(v.Header.Get("X-Forwarded-Proto"), "https")
	shown := &view{template: "login", Title: "Log in", Section: "login", Body: b}
	if err != nil {
		b.Error, shown.status = err.Error(), http.StatusUnauthorized
	}
	return shown
}

var errWrong = errors.New("This user name and password do not fit.")

// login begins a session.
func (s *Site) login(w http.ResponseWriter, v *visit) *view {
	if link := v.FormValue("link"); link != "" {
		if !s.sessions.useLink(link, s.o.Now()) {
			return v.loginPage(errors.New("The link is not good any more. Ask for another one."))
		}
		s.sessions.begin(w, v.Request, login{who: s.o.Door.Operator}, s.o.Now())
		return &view{redirect: "/ui/"}
	}
	if s.o.Door.Login == nil {
		return v.loginPage(errWrong)
	}
	user := v.PostFormValue("user")
	stamp := s.stamp(user) // before the check, in case the password changes meanwhile
	who, err := s.o.Door.Login(v.Context(), v.who.Address, user, v.PostFormValue("password"))
	if err != nil {
		return v.loginPage(err)
	}
	s.sessions.begin(w, v.Request, login{who: who, user: user, stamp: stamp}, s.o.Now())
	return &view{redirect: nextPage(v.PostFormValue("next"))}
}

func (s *Site) stamp(user string) string {
	if user == "" || s.o.Door.Stamp == nil {
		return ""
	}
	return s.o.Door.Stamp(user)
}

// serveDoor serves the pages that everybody may see who is not known yet.
func (s *Site) serveDoor(w http.ResponseWriter, r *http.Request) {
	from, _ := netip.ParseAddrPort(r.RemoteAddr) // none is no loopback address
	ctx, cancel := context.WithTimeout(r.Context(), patience)
	defer cancel()
	v := &visit{Request: r.WithContext(ctx), site: s, img: s.o.Cluster.Image(), who: Viewer{Principal: auth.Anonymous, Address: from.Addr().Unmap().WithZone("")}}
	const mostForm = 16 << 10
	v.Body = http.MaxBytesReader(w, v.Body, mostForm)
	w.Header().Set("Cache-Control", "no-store")
	shown := v.loginPage(nil)
	switch {
	case r.Method != http.MethodPost:
	case r.URL.Path == "/ui/logout":
		s.sessions.end(w, r)
		shown = &view{redirect: "/ui/login"}
	case (r.URL.Path == "/ui/login/link" || v.FormValue("link") != "") && !s.o.Door.takesLinks(r):
		shown = v.loginPage(errors.New("A link from the log is not taken from here."))
		shown.status = http.StatusForbidden
	case r.URL.Path == "/ui/login/link":
		if secret := s.sessions.newLink(s.o.Now()); secret != "" {
			s.o.Door.Tell("/ui/login?link=" + secret)
		}
		shown = &view{redirect: "/ui/login?asked"}
	default:
		shown = s.login(w, v)
	}
	s.send(w, v, shown)
}
