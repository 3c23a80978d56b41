package jsonfile

import "testing"

func TestErrorsHaveALineAndNoGoType(t *testing.T) {
	for text, want := range map[string]string{
		"":                                      "line 1: unexpected end of JSON input",
		"[]":                                    "line 1: the content must be an object, not an array",
		"{\r\n\"version\": \"1\"\r\n}":          "line 2: version must be a whole number, not a string",
		"{\"version\": 1,\n\n}":                 "line 3: invalid character '}' looking for beginning of object key string",
		"{\"partitions\": [\n{\"id\": 1.5\n}]}": "line 2: partitions.id must be a whole number of at most 32 bits, not 1.5",
		`{"partitions": {}}`:                    "line 1: partitions must be an array, not an object",
	} {
		var file struct {
			Version    int
			Partitions *[]struct{ ID *int32 }
		}
		if err := Decode([]byte(text), &file); err == nil || err.Error() != want {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}
