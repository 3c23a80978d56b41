package jsontree

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
)

var (
	errTooDeep = errors.New("the JSON is nested too deeply")
	errRest    = errors.New("something follows the end of the JSON")
)

// Parser reads records. It gives the same trees as Read for a fraction of the CPU time, because each tree reuses the memory of the
// previous one. Schemas need Read, whose errors their registry reports.
type Parser struct {
	decoder jsontext.Decoder
	in      bytes.Buffer
	// text is the input, whose memory the tree's strings share.
	text    string
	deepest int
	// values and members hold the tree. open has the members of the objects that have not ended yet.
	values        []Value
	members, open []Member
}

// Parse reads one value, of at most the depth deepest, and nothing behind it. The tree is valid until the next call.
func (p *Parser) Parse(text []byte, deepest int) (*Value, error) {
	p.text, p.deepest, p.in = string(text), deepest, *bytes.NewBuffer(text)
	p.values, p.members, p.open = p.values[:0], p.members[:0], p.open[:0]
	p.decoder.Reset(&p.in, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	v, err := p.value()
	if err != nil {
		return nil, err
	}
	if len(bytes.TrimLeft(text[p.decoder.InputOffset():], " \t\r\n")) > 0 {
		return nil, errRest
	}
	return v, nil
}

func (p *Parser) value() (v *Value, err error) {
	if p.decoder.StackDepth() > p.deepest {
		return nil, errTooDeep
	}
	p.values = append(p.values, Value{}) // if the slice moves, earlier values stay where the tree points to
	v = &p.values[len(p.values)-1]
	var written string
	switch kind := p.decoder.PeekKind(); kind {
	case '{', '[':
		v.Object, v.Array = kind == '{', kind == '['
		err = p.children(v)
	case '"':
		v.Scalar, err = p.string()
	case '0':
		written, err = p.scalar()
		v.Scalar = json.Number(written)
	case 't', 'f':
		v.Scalar = kind == 't'
		fallthrough
	default:
		_, err = p.scalar()
	}
	return v, err
}

func (p *Parser) children(v *Value) error {
	if _, err := p.decoder.ReadToken(); err != nil {
		return err
	}
	first := len(p.open)
	for kind := p.decoder.PeekKind(); kind != '}' && kind != ']'; kind = p.decoder.PeekKind() {
		var m Member
		var err error
		if v.Object {
			if m.Name, err = p.string(); err != nil {
				return err
			}
		}
		if m.Value, err = p.value(); err != nil {
			return err
		}
		if v.Object {
			p.open = append(p.open, m)
		} else {
			v.Items = append(v.Items, m.Value)
		}
	}
	if start := len(p.members); len(p.open) > first {
		p.members, p.open = append(p.members, p.open[first:]...), p.open[:first]
		v.Members = slices.Clip(p.members[start:])
	}
	_, err := p.decoder.ReadToken()
	return err
}

// scalar returns the next value as it is written.
func (p *Parser) scalar() (string, error) {
	value, err := p.decoder.ReadValue()
	end := int(p.decoder.InputOffset())
	return p.text[end-len(value) : end], err
}

func (p *Parser) string() (string, error) {
	quoted, err := p.scalar()
	if err != nil {
		return "", err
	}
	if strings.IndexByte(quoted, '\\') < 0 && utf8.ValidString(quoted) {
		return quoted[1 : len(quoted)-1], nil
	}
	text, _ := jsontext.AppendUnquote(nil, []byte(quoted)) // invalid UTF-8 is replaced, as in Read
	return string(text), nil
}
