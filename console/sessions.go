package console

import (
	"crypto/rand"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/gregor-broker/gregor/auth"
)

// sessions are the logins to one broker's pages. They end with the process.
type sessions struct {
	mu    sync.Mutex
	known map[string]login
	// links are the secrets of links in the log, with the times until which they are good.
	links map[string]time.Time
	last  time.Time // when the last link was written
	now   func() time.Time
}

type login struct {
	who auth.Principal
	// user is the name that was given, or that of Logins.Operator after a link; stamp is its Logins.Stamp.
	user, stamp string
	until       time.Time
}

const (
	loginTime    = 12 * time.Hour
	mostSessions = 1000
	linkTime     = 10 * time.Minute
	// linkPause lies between two links, so that nobody fills the log with them.
	linkPause = 5 * time.Second
)

func newSessions(now func() time.Time) *sessions {
	return &sessions{known: map[string]login{}, links: map[string]time.Time{}, now: now}
}

// cookieName differs from broker to broker on one machine: browsers send cookies to all ports.
func cookieName(r *http.Request) string {
	if _, port, err := net.SplitHostPort(r.Host); err == nil && isNumber(port) {
		return "gregor-" + port
	}
	return "gregor"
}

func isNumber(s string) bool {
	for _, c := range s {
		if c < '0' || c > '9' {
			return false
		}
	}
	return s != ""
}

func (s *sessions) find(r *http.Request) (login, bool) {
	c, err := r.Cookie(cookieName(r))
	if err != nil {
		return login{}, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	l, ok := s.known[c.Value]
	return l, ok && s.now().Before(l.until)
}

// begin ends the browser's previous session, which nobody could end once its cookie is replaced.
func (s *sessions) begin(w http.ResponseWriter, r *http.Request, l login, now time.Time) {
	s.forget(r)
	secret := rand.Text()
	s.mu.Lock()
	defer s.mu.Unlock()
	oldest := ""
	for key, old := range s.known {
		if !now.Before(old.until) {
			delete(s.known, key)
		} else if oldest == "" || old.until.Before(s.known[oldest].until) {
			oldest = key
		}
	}
	if len(s.known) >= mostSessions {
		delete(s.known, oldest)
	}
	l.until = now.Add(loginTime)
	s.known[secret] = l
	s.setCookie(w, r, secret, int(loginTime.Seconds()))
}

func (s *sessions) end(w http.ResponseWriter, r *http.Request) {
	s.forget(r)
	s.setCookie(w, r, "", -1)
}

func (s *sessions) forget(r *http.Request) {
	if c, err := r.Cookie(cookieName(r)); err == nil {
		s.mu.Lock()
		delete(s.known, c.Value)
		s.mu.Unlock()
	}
}

func (s *sessions) setCookie(w http.ResponseWriter, r *http.Request, value string, age int) {
	http.SetCookie(w, &http.Cookie{Name: cookieName(r), Value: value, Path: pathPrefix(r) + "/ui", MaxAge: age, HttpOnly: true, Secure: overHTTPS(r), SameSite: http.SameSiteLaxMode})
}

// newLink makes the secret of a link; empty if there was one just now.
func (s *sessions) newLink(now time.Time) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.last) < linkPause {
		return ""
	}
	s.last = now
	for key, until := range s.links {
		if !now.Before(until) {
			delete(s.links, key)
		}
	}
	secret := rand.Text()
	s.links[secret] = now.Add(linkTime)
	return secret
}

// useLink takes a link, which is good once.
func (s *sessions) useLink(secret string, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	until, ok := s.links[secret]
	delete(s.links, secret)
	return ok && now.Before(until)
}
