package short

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"golang.org/x/term"

	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/text"
)

const longestPassword = 1024

// readPassword asks on a terminal, and otherwise reads standard input. No option takes a password, because other users of the machine
// can see a command line.
func (f *flags) readPassword(ctx context.Context, user string) (password string, err error) {
	if file, ok := f.session.In.(*os.File); ok && term.IsTerminal(int(file.Fd())) {
		password, err = f.typedPassword(ctx, int(file.Fd()), user)
	} else {
		password, err = pipedPassword(ctx, f.session.In)
	}
	switch {
	case err != nil:
		return "", err
	case password == "":
		return "", errors.New("the password is empty; type it on a terminal, or pass it on standard input")
	case len(password) > longestPassword || !utf8.ValidString(password) || strings.ContainsAny(password, "\r\n\x00"):
		return "", fmt.Errorf("a password is one line of UTF-8 with at most %d bytes", longestPassword)
	case password != strings.TrimSpace(password):
		fmt.Fprintln(f.session.Err, "warning: the password begins or ends with a space, which clients must send too")
	}
	return password, nil
}

func pipedPassword(ctx context.Context, in io.Reader) (string, error) {
	var piped []byte
	err := cli.Until(ctx, func() (err error) {
		piped, err = io.ReadAll(io.LimitReader(text.NewReader(in), 2*longestPassword))
		return err
	})
	if err != nil {
		return "", err
	}
	return strings.TrimRight(string(piped), "\r\n"), nil
}

func (f *flags) typedPassword(ctx context.Context, terminal int, user string) (string, error) {
	state, err := term.GetState(terminal)
	if err != nil {
		return "", err
	}
	defer func() { _ = term.Restore(terminal, state) }() // after Ctrl-C, the terminal would not echo
	var typed [2][]byte
	for i, prompt := range []string{"New password for " + user + ": ", "Repeat the password: "} {
		fmt.Fprint(f.session.Err, prompt)
		err := cli.Until(ctx, func() (err error) {
			typed[i], err = term.ReadPassword(terminal)
			return err
		})
		fmt.Fprintln(f.session.Err)
		if err != nil {
			return "", errors.New("no password was entered, and nothing was changed")
		}
	}
	if !bytes.Equal(typed[0], typed[1]) {
		return "", errors.New("the passwords differ, and nothing was changed")
	}
	return string(typed[0]), nil
}
