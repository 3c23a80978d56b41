package short

import (
	"errors"
	"fmt"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/admin/recordjson"
)

// keyFlags say where the keys of lines and arguments come from.
type keyFlags struct {
	separator, field, format string
	// fixed is the key of all records, if hasFixed is set. It may be empty.
	fixed    string
	hasFixed bool
	// tombstone says that the input has keys in place of values.
	tombstone bool
}

func (k *keyFlags) addTo(cmd *cobra.Command) {
	cmd.Flags().StringVarP(&k.separator, "key", "k", "", `what stands between key and value in each line, such as : or \t`)
	cmd.Flags().StringVar(&k.fixed, "with-key", "", "the key of all records")
	cmd.Flags().StringVar(&k.field, "key-field", "", "take the key from this field of each JSON value, such as id or customer.id")
	cmd.Flags().StringVar(&k.format, "key-format", "text", "how keys are stored: text, long or int as by Kafka's serializers, or hex for any bytes")
	cmd.Flags().BoolVar(&k.tombstone, "tombstone", false, "the arguments or lines are keys: write a tombstone to each partition that has such a key")
}

func (k *keyFlags) makesKeys() bool { return k.areInInput() || k.hasFixed }

func (k *keyFlags) areInInput() bool { return k.separator+k.field != "" || k.tombstone }

// parse checks the options against each other, and expands the separator.
func (k *keyFlags) parse(cmd *cobra.Command) error {
	k.hasFixed, k.separator = cmd.Flags().Changed("with-key"), strings.ReplaceAll(k.separator, `\t`, "\t")
	sources := 0
	for _, given := range []bool{k.separator != "", k.field != "", k.hasFixed, k.tombstone} {
		if given {
			sources++
		}
	}
	switch {
	case strings.ContainsFunc(k.separator, func(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }):
		return fmt.Errorf(`--key names what stands between key and value, such as : or \t, and takes no letters or digits; `+
			"for records with the key %q, use --with-key, and for a key in a JSON field, --key-field", k.separator)
	case k.separator == "" && cmd.Flags().Changed("key"):
		return errors.New(`-k is empty; name what stands between key and value, such as : or \t, or leave the option out`)
	case k.field == "" && cmd.Flags().Changed("key-field"):
		return errors.New("--key-field is empty; name a field, or leave the option out")
	case sources > 1:
		return errors.New("choose one of -k, --with-key, --key-field and --tombstone, which takes its keys as arguments")
	case sources == 0 && cmd.Flags().Changed("key-format"):
		return errors.New("--key-format needs -k, --with-key, --key-field or --tombstone")
	}
	return nil
}

// apply gives a record of a line or an argument its key.
func (k *keyFlags) apply(r *recordjson.Record) (err error) {
	var typed string
	switch {
	case k.hasFixed:
		typed = k.fixed
	case k.tombstone:
		typed, r.Value = string(r.Value.Bytes), recordjson.Data{}
	case k.field != "":
		if typed, err = keyInField(shown(r.Value), k.field); err != nil {
			return err
		}
	case k.separator != "" && k.format != "text":
		typed = string(r.Key.Bytes)
	default:
		return nil
	}
	r.Key.Bytes, err = keyBytes(typed, k.format)
	return err
}

func keyInField(value []byte, path string) (string, error) {
	field := rawField(value, path)
	if field == nil || string(field) == "null" {
		return "", fmt.Errorf("no key: the value is not JSON, or its field %s is missing or null (--key-field)", path)
	}
	return fieldText(field), nil
}
