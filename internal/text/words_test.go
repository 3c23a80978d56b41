package text

import (
	"strings"
	"testing"
)

func TestWhatIsWritten(t *testing.T) {
	for _, c := range [][2]string{
		{Count(0, "ACL"), "0 ACLs"},
		{Count(1, "record"), "1 record"},
		{Count(int64(1<<32+1), "record"), "4294967297 records"},
		{Join([]int32{1, 2}, ","), "1,2"},
		{List([]string{"b", "a"}, 2), "b, a"},
		{List([]string{"b", "a", "c"}, 2), "b, a and 1 more"},
		{Few([]int{7, 1, 1, 2, 3, 4, 5, 6}), "1, 2, 3, 4, 5 and 2 more"},
		{ClipTo("aäb", 2), "a…"},
		{ClipTo("aä", 3), "aä"},
		{OneLine("ä \"\n\x1b\xff\u202e"), `ä "\n\x1b\xff\u202e`},
		{EscapeKey("a b=c:ä"), `a\ b\=c\:\u00E4`},
		{strings.Join(Paragraphs(`See <a href="x"><code>a</code></a>.<ul><li>1 &lt;  2</li><li><name></li></ul>`), "|"), "See a.|1 < 2|<name>"},
	} {
		if c[0] != c[1] {
			t.Errorf("got %q, want %q", c[0], c[1])
		}
	}
}
