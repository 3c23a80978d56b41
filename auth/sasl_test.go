package auth

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// converse lets two ends talk and returns who the client is.
func converse(c Client, s Server) (Identity, error) {
	var answer []byte
	for {
		message, last, err := c.Step(answer)
		if err != nil {
			return Identity{}, err
		}
		if message == nil && last {
			return s.Identity(), nil
		}
		var done bool
		if answer, done, err = s.Step(message); err != nil {
			return Identity{}, err
		}
		if done && last {
			return s.Identity(), nil
		}
	}
}

func TestPlain(t *testing.T) {
	users := PlainUsers{"alice": "alice-secret", "empty": ""}
	for message, want := range map[string]string{
		"~alice~alice-secret":       "",
		"alice~alice~alice-secret":  "",
		"bob~alice~alice-secret":    "Authentication failed: Client requested an authorization id that is different from username",
		"~alice~no":                 "Authentication failed: Invalid username or password",
		"~nobody~x":                 "Authentication failed: Invalid username or password",
		"~~x":                       "Authentication failed: username not specified",
		"~alice~":                   "Authentication failed: password not specified",
		"~empty~":                   "Authentication failed: password not specified",
		"alice~x":                   "Invalid SASL/PLAIN response: expected 3 tokens, got 2",
		"a~b~c~d":                   "Invalid SASL/PLAIN response: expected 3 tokens, got 4",
		"":                          "Invalid SASL/PLAIN response: expected 3 tokens, got 1",
		"~alice~alice-secret~~~~~~": "Invalid SASL/PLAIN response: expected 3 tokens, got 4",
	} {
		s := NewPlainServer(users)
		_, done, err := s.Step([]byte(strings.ReplaceAll(message, "~", "\x00")))
		told, refused := errors.AsType[*Refusal](err)
		if want == "" && (err != nil || !done || !s.Identity().Principal.Is(User("alice"))) || want != "" && (!refused || told.Text != want || done) {
			t.Errorf("%s: %v, %v, want %q", message, done, err, want)
		}
	}
	if who, err := converse(NewPlainClient("alice", "alice-secret"), NewPlainServer(users)); err != nil || !who.Principal.Is(User("alice")) {
		t.Errorf("%+v, %v", who, err)
	}
}

// The example of RFC 7677, section 3.
func TestScramVector(t *testing.T) {
	salt := []byte("[m\x99h\x9d\x12\x35\x8e\xec\xa0\x4b\x14\x12\x36\xfa\x81")
	salted, err := SaltPassword(ScramSHA256, "pencil", salt, 4096)
	if err != nil {
		t.Fatal(err)
	}
	lookup := func(string, bool) *ScramCredential { return NewScramCredential(ScramSHA256, salted, salt, 4096) }
	s := NewScramServer(ScramSHA256, lookup, "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0", nil)
	c := NewScramClient(ScramSHA256, "user", "pencil", "rOprNGfwEbeRWgbNEkqO")
	var answer []byte
	for i, want := range []string{
		"n,,n=user,r=rOprNGfwEbeRWgbNEkqO",
		"r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096",
		"c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=",
		"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=",
	} {
		var done bool
		if i%2 == 0 {
			answer, _, err = c.Step(answer)
		} else {
			answer, done, err = s.Step(answer)
		}
		if err != nil || string(answer) != want || done != (i == 3) {
			t.Fatalf("message %d: %q, %v, %v, want %q", i, answer, done, err, want)
		}
	}
	if _, done, err := c.Step(answer); err != nil || !done {
		t.Errorf("the client does not believe the server: %v", err)
	}
}

// users is a lookup of SCRAM with one user and one delegation token of hers.
func users(t testing.TB, mechanism string) ScramLookup {
	t.Helper()
	make := func(password string, iterations int) *ScramCredential {
		salted, err := SaltPassword(mechanism, password, []byte("salt"), iterations)
		if err != nil {
			t.Fatal(err)
		}
		return NewScramCredential(mechanism, salted, []byte("salt"), iterations)
	}
	own, token := make("geheim, =ö", 8192), make("hmac", 4096)
	token.Owner = &Identity{Principal: Principal{Type: UserType, Name: "a,b=c", ByToken: true}}
	return func(user string, asToken bool) *ScramCredential {
		switch {
		case user == "a,b=c" && !asToken:
			return own
		case user == "id" && asToken:
			return token
		}
		return nil
	}
}

func TestScramWithAnotherClient(t *testing.T) {
	for _, mechanism := range []string{ScramSHA256, ScramSHA512} {
		for _, c := range []struct {
			name string
			auth scram.Auth
			want Principal
		}{
			{"user", scram.Auth{User: "a,b=c", Pass: "geheim, =ö"}, User("a,b=c")},
			{"acting as herself", scram.Auth{Zid: "a,b=c", User: "a,b=c", Pass: "geheim, =ö"}, User("a,b=c")},
			{"token", scram.Auth{User: "id", Pass: "hmac", IsToken: true}, Principal{Type: UserType, Name: "a,b=c", ByToken: true}},
			{"token without saying so", scram.Auth{User: "id", Pass: "hmac"}, Principal{}},
			{"user as token", scram.Auth{User: "a,b=c", Pass: "geheim, =ö", IsToken: true}, Principal{}},
			{"wrong password", scram.Auth{User: "a,b=c", Pass: "geheim"}, Principal{}},
			{"nobody", scram.Auth{User: "nobody", Pass: "x"}, Principal{}},
		} {
			t.Run(mechanism+"/"+c.name, func(t *testing.T) {
				m := c.auth.AsSha256Mechanism()
				if mechanism == ScramSHA512 {
					m = c.auth.AsSha512Mechanism()
				}
				who, err := withFranz(m, NewScramServer(mechanism, users(t, mechanism), "nonce", []byte("cluster")))
				if (err == nil) != (c.want != Principal{}) || who.Principal != c.want {
					t.Errorf("%+v, %v, want %+v", who, err, c.want)
				}
			})
		}
		who, err := converse(NewScramClient(mechanism, "a,b=c", "geheim, =ö", "n1"), NewScramServer(mechanism, users(t, mechanism), "n2", nil))
		if err != nil || who.Principal != User("a,b=c") {
			t.Errorf("%s: %+v, %v", mechanism, who, err)
		}
		who, err = converse(NewScramTokenClient(mechanism, "id", "hmac", "n1"), NewScramServer(mechanism, users(t, mechanism), "n2", nil))
		if err != nil || !who.Principal.ByToken {
			t.Errorf("%s: %+v, %v", mechanism, who, err)
		}
	}
}

func withFranz(m sasl.Mechanism, s Server) (Identity, error) {
	session, message, err := m.Authenticate(context.Background(), "")
	if err != nil {
		return Identity{}, err
	}
	for {
		answer, done, err := s.Step(message)
		if err != nil {
			return Identity{}, err
		}
		clientDone, next, err := session.Challenge(answer)
		if err != nil {
			return Identity{}, err
		}
		if done && clientDone {
			return s.Identity(), nil
		}
		message = next
	}
}

func TestScramRefusals(t *testing.T) {
	lookup := users(t, ScramSHA256)
	for _, first := range []string{
		"y,,n=a=2Cb=3Dc,r=abc", "p=tls-unique,,n=a=2Cb=3Dc,r=abc", "n,a=x,n=a=2Cb=3Dc,r=abc", "garbage", "", "n,", "n,,", "n,,n=x", "n,,n=,r=abc",
		"n,,n=a=2Xb,r=abc", "n,,n=a,r=", "n,,n=a,r=a b", "n,,m=x,n=a,r=abc", "n,,n=a,r=abc,", "n,,n=a,r=abc,x", "n,x,n=a,r=abc",
	} {
		if answer, _, err := NewScramServer(ScramSHA256, lookup, "s", nil).Step([]byte(first)); err == nil {
			t.Errorf("%q was answered with %q", first, answer)
		}
	}
	// The client's nonce alone does not do for the server's (CVE-2024-56128).
	for _, nonce := range []string{"abc", "abcs", "abcsx", "s"} {
		s := NewScramServer(ScramSHA256, lookup, "s", nil)
		c := NewScramClient(ScramSHA256, "a,b=c", "geheim, =ö", "abc")
		m, _, _ := c.Step(nil)
		answer, _, err := s.Step(m)
		if err != nil {
			t.Fatal(err)
		}
		m, _, err = c.Step(answer)
		if err != nil {
			t.Fatal(err)
		}
		_, done, err := s.Step([]byte(strings.Replace(string(m), "r=abcs", "r="+nonce, 1)))
		if done != (nonce == "abcs") {
			t.Errorf("nonce %q: %v, %v", nonce, done, err)
		}
	}
}

// A user that does not exist cannot be told from one that does.
func TestScramDecoys(t *testing.T) {
	ask := func(user, decoys string) string {
		answer, _, err := NewScramServer(ScramSHA256, users(t, ScramSHA256), "s", []byte(decoys)).Step([]byte("n,,n=" + user + ",r=abc"))
		if err != nil {
			t.Fatal(err)
		}
		return string(answer)
	}
	first := ask("x", "c")
	if first != ask("x", "c") || first == ask("y", "c") || first == ask("x", "d") {
		t.Error("the salt of a user that does not exist has to be hers and stay")
	}
	// All zeros are the stored key of a decoy; no proof may fit it.
	s := NewScramServer(ScramSHA256, users(t, ScramSHA256), "s", nil)
	if _, _, err := s.Step([]byte("n,,n=x,r=abc")); err != nil {
		t.Fatal(err)
	}
	if _, done, err := s.Step([]byte("c=biws,r=abcs,p=AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=")); done || !errors.Is(err, errScramProof) {
		t.Errorf("%v, %v", done, err)
	}
}

func FuzzSaslMessages(f *testing.F) {
	f.Add([]byte("n,,n=a=2Cb=3Dc,r=abc"), []byte("c=biws,r=abcs,p=AAAA"))
	f.Add([]byte("\x00alice\x00secret"), []byte("r=abc,s=AAAA,i=4096"))
	lookup := users(f, ScramSHA256)
	f.Fuzz(func(t *testing.T, first, second []byte) {
		for _, s := range []Server{NewScramServer(ScramSHA256, lookup, "s", nil), NewPlainServer(PlainUsers{"alice": "geheim"})} {
			for _, m := range [][]byte{first, second} {
				if _, done, err := s.Step(m); err != nil {
					break
				} else if done && !strings.Contains(string(m), "geheim") {
					t.Fatalf("%q, %q came in", first, second)
				}
			}
		}
		c := NewScramClient(ScramSHA256, "u", "p", "abc")
		_, _, _ = c.Step(nil)
		if strings.HasSuffix(string(second), "i=4096") {
			_, _, _ = c.Step(second)
		}
	})
}

func TestScramUsers(t *testing.T) {
	salt := func() []byte { return []byte("salt") }
	for text, fault := range map[string]string{
		"SCRAM-SHA-256=[name=alice,password=geheim]":                                                                                       "",
		` scram-sha-512=[name="al ice",iterations=8192,password="gehe=im"] `:                                                               "",
		"SCRAM-SHA-256=[name=alice,saltedpassword=mT0yyUUxnlJaC99HXgRTSYlbuqa4FSGtJCJfTMvjYCE=,salt=MWx2NHBkbnc0ZndxN25vdGN4bTB5eTFrN3E=]": "",
		"SCRAM-MD5=[name=a,password=geheim]":                                                                                               "the mechanism",
		"SCRAM-SHA-256=name=a,password=geheim":                                                                                             "expected MECHANISM",
		"SCRAM-SHA-256=[password=geheim]":                                                                                                  "name is missing",
		"SCRAM-SHA-256=[name=a]":                                                                                                           "either password",
		"SCRAM-SHA-256=[name=a,password=geheim,saltedpassword=geheim]":                                                                     "either password",
		"SCRAM-SHA-256=[name=a,saltedpassword=geheim]":                                                                                     "needs its salt",
		"SCRAM-SHA-256=[name=a,password=ge,heim]":                                                                                          "no value can have a comma",
		"SCRAM-SHA-256=[name=a,name=b,password=geheim]":                                                                                    "once",
		"SCRAM-SHA-256=[name=a,password=geheim,iterations=1]":                                                                              "from 4096",
		"SCRAM-SHA-256=[name=a,saltedpassword=geheim,salt=geheim]":                                                                         "salt is not Base64",
	} {
		u, err := ParseScramUser(text, salt)
		switch {
		case fault == "" && (err != nil || len(u.Salted) == 0 || u.Name == ""):
			t.Errorf("%s: %+v, %v", text, u, err)
		case fault != "" && (err == nil || !strings.Contains(err.Error(), fault) || strings.Contains(err.Error(), "geheim")):
			t.Errorf("%s: %v, want %s", text, err, fault)
		}
	}
}

func FuzzScramUser(f *testing.F) {
	f.Add("SCRAM-SHA-256=[name=alice,salt=AAAA,saltedpassword=AAAA]")
	f.Fuzz(func(_ *testing.T, text string) {
		if !strings.Contains(text, "password=") || strings.Contains(text, "saltedpassword=") {
			_, _ = ParseScramUser(text, func() []byte { return nil })
		}
	})
}
