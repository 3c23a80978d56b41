package protocol

import (
	"reflect"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// AppendResponseBody appends a response without its size and header. Use it in place of r.AppendTo, which returns nil if a string is
// longer than Kafka's clients can read. Such a string, for example an error message that quotes a long name, is cut and ends with "...".
func AppendResponseBody(dst []byte, r kmsg.Response) []byte {
	if with := r.AppendTo(dst); with != nil {
		return with
	}
	return withShortStrings(reflect.ValueOf(r)).Interface().(kmsg.Response).AppendTo(dst)
}

// withShortStrings returns a copy, because a response may share its slices and strings with the broker's state.
func withShortStrings(v reflect.Value) reflect.Value {
	out := reflect.New(v.Type()).Elem()
	out.Set(v)
	switch v.Kind() {
	case reflect.String:
		out.SetString(shortString(v.String()))
	case reflect.Pointer:
		if !v.IsNil() {
			out.Set(withShortStrings(v.Elem()).Addr())
		}
	case reflect.Slice:
		if v.Len() == 0 || v.Type().Elem().Kind() == reflect.Uint8 {
			break
		}
		out.Set(reflect.MakeSlice(v.Type(), v.Len(), v.Len()))
		for i := range v.Len() {
			out.Index(i).Set(withShortStrings(v.Index(i)))
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if field := out.Field(i); field.CanSet() {
				field.Set(withShortStrings(field))
			}
		}
	}
	return out
}

func shortString(s string) string {
	const mark = "..."
	if len(s) <= longestString {
		return s
	}
	return strings.ToValidUTF8(s[:longestString-len(mark)], "") + mark
}
