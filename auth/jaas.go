package auth

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/gregor-broker/gregor/internal/text"
)

// modules are the classes that login entries may name: what stands there in Java is
// code to load, and here one of these (CVE-2023-25194).
var modules = map[string]string{
	Plain:       "org.apache.kafka.common.security.plain.PlainLoginModule",
	ScramSHA256: "org.apache.kafka.common.security.scram.ScramLoginModule",
	ScramSHA512: "org.apache.kafka.common.security.scram.ScramLoginModule",
	OAuthBearer: "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule",
}

// LoginModule is the class that sasl.jaas.config names for a mechanism, "" for one that is not
// supported.
func LoginModule(mechanism string) string { return modules[mechanism] }

// Mechanisms returns the supported mechanisms, sorted.
func Mechanisms() []string { return slices.Sorted(maps.Keys(modules)) }

// LoginEntry is the value of sasl.jaas.config: which module it names, and the
// options given to it.
type LoginEntry struct {
	Module  string
	Options map[string]string
}

// Option returns an option, "" where it is not given.
func (e *LoginEntry) Option(name string) string { return e.Options[name] }

// Users are the accounts of user_NAME options, by name.
func (e *LoginEntry) Users() map[string]string {
	users := map[string]string{}
	for name, value := range e.Options {
		if user, ok := strings.CutPrefix(name, "user_"); ok {
			users[user] = value
		}
	}
	return users
}

var loginFlags = []string{"required", "requisite", "sufficient", "optional"}

// ParseLoginEntry reads the value of sasl.jaas.config:
//
//	<class> required name="value" ... ;
//
// Errors name no values, which are secrets.
func ParseLoginEntry(text string) (*LoginEntry, error) {
	s := jaasScanner{rest: text}
	entry := &LoginEntry{Options: map[string]string{}}
	var err error
	if entry.Module, err = s.word("the class of a login module"); err != nil {
		return nil, err
	}
	flag, err := s.word("required")
	if err != nil {
		return nil, err
	}
	known := false
	for _, f := range loginFlags {
		known = known || strings.EqualFold(f, flag)
	}
	if !known {
		return nil, fmt.Errorf("behind the class %s stands one of %s", entry.Module, strings.Join(loginFlags, ", "))
	}
	for {
		if err := s.skip(); err != nil {
			return nil, err
		}
		if after, ok := strings.CutPrefix(s.rest, ";"); ok {
			s.rest = after
			break
		}
		name, err := s.word("an option or the semicolon at the end")
		if err != nil {
			return nil, err
		}
		if err := s.skip(); err != nil {
			return nil, err
		}
		// The name may be the rest of a password that has a quote or a blank in it.
		option := fmt.Sprintf("option %d", len(entry.Options)+1)
		if !strings.HasPrefix(s.rest, "=") {
			return nil, fmt.Errorf(`%s has no =; a quote within a value is written \"`, option)
		}
		s.rest = s.rest[1:]
		if entry.Options[name], err = s.word("the value of " + option); err != nil {
			return nil, err
		}
	}
	if err := s.skip(); err != nil {
		return nil, err
	}
	if s.rest != "" {
		return nil, errors.New("only one login module is allowed, and nothing behind its semicolon")
	}
	return entry, nil
}

// jaasScanner cuts words off a text, by the rules of Java's StreamTokenizer as
// Kafka sets it up.
type jaasScanner struct{ rest string }

// skip passes spaces and comments.
func (s *jaasScanner) skip() error {
	const spaces = " \t\r\n\f\v"
	for {
		// A shell leaves the mark in an entry that it takes from a file, and such an entry may be stored.
		s.rest = strings.TrimLeft(text.TrimMark(strings.TrimLeft(s.rest, spaces)), spaces)
		switch {
		case strings.HasPrefix(s.rest, "/*"):
			_, after, ok := strings.Cut(s.rest[2:], "*/")
			if !ok {
				return errors.New("a comment has no end")
			}
			s.rest = after
		case strings.HasPrefix(s.rest, "/"): // one slash does
			end := strings.IndexAny(s.rest, "\r\n")
			if end < 0 {
				end = len(s.rest)
			}
			s.rest = s.rest[end:]
		default:
			return nil
		}
	}
}

func (s *jaasScanner) word(what string) (string, error) {
	if err := s.skip(); err != nil {
		return "", err
	}
	if s.rest != "" && (s.rest[0] == '"' || s.rest[0] == '\'') {
		return s.quoted(what)
	}
	n := 0
	for n < len(s.rest) {
		r, size := utf8.DecodeRuneInString(s.rest[n:])
		letter := r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r == '_' || r == '$' || r >= 0xa0
		if !letter && (n == 0 || !isDigit(s.rest[n]) && r != '.' && r != '-') {
			break
		}
		n += size
	}
	if n == 0 {
		return "", fmt.Errorf("expected %s, in quotes if it has other characters than letters, digits, dots and dashes or begins with one of the last three", what)
	}
	word := s.rest[:n]
	s.rest = s.rest[n:]
	return word, nil
}

// quotedEscapes are the letters behind a backslash that stand for something else.
var quotedEscapes = map[byte]byte{'a': 7, 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t', 'v': '\v'}

func (s *jaasScanner) quoted(what string) (string, error) {
	quote := s.rest[0]
	var out []byte
	for i := 1; i < len(s.rest); i++ {
		c := s.rest[i]
		switch {
		case c == quote:
			s.rest = s.rest[i+1:]
			return string(out), nil
		case c == '\n' || c == '\r':
			return "", fmt.Errorf("%s has no closing quote on its line", what)
		case c != '\\' || i+1 == len(s.rest):
			out = append(out, c)
			continue
		}
		i++
		c = s.rest[i]
		if c < '0' || c > '7' {
			if e, ok := quotedEscapes[c]; ok {
				c = e
			}
			out = append(out, c)
			continue
		}
		// Up to three octal digits, the third only below 400.
		code := rune(c - '0')
		for n := 1; n < 3 && i+1 < len(s.rest) && s.rest[i+1] >= '0' && s.rest[i+1] <= '7' && (n < 2 || c <= '3'); n++ {
			i++
			code = code*8 + rune(s.rest[i]-'0')
		}
		out = utf8.AppendRune(out, code)
	}
	return "", fmt.Errorf("%s has no closing quote", what)
}
