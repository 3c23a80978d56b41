package cli

import (
	"fmt"
	"os"
	"runtime"

	"golang.org/x/term"
)

// Width returns the number of the terminal's columns, or 80 if the terminal does not tell.
func (t *terminal) Width() int {
	if file, ok := t.out.(*os.File); ok {
		if width, _, err := term.GetSize(int(file.Fd())); err == nil && width > 0 {
			return width
		}
	}
	return 80
}

// Print is Write with a style, which has the parameters of an SGR sequence, such as "1;31" for bold red.
func (t *terminal) Print(style, text string) {
	if style != "" && allowsColor() {
		fmt.Fprintf(t.out, "\x1b[%sm", style)
		defer fmt.Fprint(t.out, "\x1b[0m")
	}
	fmt.Fprint(t, text)
}

func allowsColor() bool {
	legacyConsole := runtime.GOOS == "windows" && os.Getenv("WT_SESSION") == ""
	return os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb" && !legacyConsole
}
