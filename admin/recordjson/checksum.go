package recordjson

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
)

// checksum lets a Reader notice that decoded JSON was edited, so that the original bytes never silently replace the edit. It ends
// with the JSON's long numbers, because many programs round those in passing, and a string is safe from them.
func checksum(decoded []byte) string {
	fields := []string{crc(decoded)}
	for _, n := range numbersIn(decoded) {
		if n.isLong() {
			fields = append(fields, n.text)
		}
	}
	return strings.Join(fields, " ")
}

func crc(decoded []byte) string { return fmt.Sprintf("%08x", crc32.ChecksumIEEE(canonical(decoded))) }

// isUnchanged compares JSON with the checksum of its export. It fails if one of the export's numbers has been rounded.
func isUnchanged(decoded []byte, exported string) (bool, error) {
	sum, list, _ := strings.Cut(exported, " ")
	if list == "" { // as in all exports of 0.8.0
		return sum == crc(decoded), nil
	}
	count := map[numberValue]int{}
	var long int
	for _, n := range numbersIn(decoded) {
		if count[n.numberValue]++; n.isLong() {
			long++
		}
	}
	originals, kept := numbersIn([]byte(list)), 0
	var missing []number
	for _, n := range originals {
		if count[n.numberValue] > 0 {
			count[n.numberValue]--
			kept++
		} else {
			missing = append(missing, n)
		}
	}
	for _, n := range missing {
		if rounded := n.roundings(); count[rounded[0]]+count[rounded[1]] > 0 {
			return false, fmt.Errorf("the number %.60s has been rounded since the export", n.text)
		}
	}
	return kept == len(originals) && long == kept && sum == crc(decoded), nil
}

// number is a JSON number within the range of a float64.
type number struct {
	text string
	numberValue
}

// numberValue is the same for all spellings of a number.
type numberValue struct {
	nearest float64
	digits  string
}

func significantDigits(text string) string {
	if exponent := strings.IndexAny(text, "eE"); exponent >= 0 {
		text = text[:exponent]
	}
	return strings.Trim(strings.Replace(text, ".", "", 1), "-0")
}

// roundings are what programs print for the number's float64: the fewest digits that identify it, or all digits before the point.
func (n number) roundings() [2]numberValue {
	shortest := strconv.FormatFloat(n.nearest, 'e', -1, 64)
	whole := shortest
	if n.hasGaps() {
		whole = strconv.FormatFloat(n.nearest, 'f', 0, 64)
	}
	return [2]numberValue{{n.nearest, significantDigits(shortest)}, {n.nearest, significantDigits(whole)}}
}

// hasGaps says that neighboring integers share the number's float64.
func (n number) hasGaps() bool { return math.Abs(n.nearest) >= 1<<53 }

// isLong says that a float64 does not identify the number.
func (n number) isLong() bool {
	const safeDigits = 15
	return n.hasGaps() || len(n.digits) > safeDigits && n.roundings()[0] != n.numberValue
}

// numbersIn returns the numbers of JSON values, in the order of their size.
func numbersIn(text []byte) (numbers []number) {
	for d := jsontext.NewDecoder(bytes.NewBuffer(text), jsontext.AllowDuplicateNames(true)); ; {
		token, err := d.ReadToken()
		if err != nil {
			break
		}
		if token.Kind() == '0' {
			written := token.String()
			if nearest, err := strconv.ParseFloat(written, 64); err == nil {
				numbers = append(numbers, number{written, numberValue{nearest, significantDigits(written)}})
			}
		}
	}
	slices.SortStableFunc(numbers, func(a, b number) int { return cmp.Compare(a.nearest, b.nearest) })
	return numbers
}

// SameJSON says whether two texts differ at most in what jq changes in passing.
func SameJSON(a, b []byte) bool { return bytes.Equal(a, b) || bytes.Equal(canonical(a), canonical(b)) }

// canonical removes what jq changes in passing: spaces, escapes, the order of members, and digits beyond a float64.
func canonical(text []byte) []byte {
	var value any
	if json.Unmarshal(text, &value) == nil { // fails for a number beyond the range of a float64
		text, _ = json.Marshal(value)
	}
	return text
}
