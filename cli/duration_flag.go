package cli

import (
	"errors"
	"time"

	"github.com/gregor-broker/gregor/internal/text"
)

// DurationValue is the value of an option that accepts what text.ParseDuration does.
type DurationValue time.Duration

// DurationFlag sets the target to its default, and returns the value for a flag set's Var.
func DurationFlag(target *time.Duration, byDefault time.Duration) *DurationValue {
	*target = byDefault
	return (*DurationValue)(target)
}

// Set parses the option's argument.
func (v *DurationValue) Set(typed string) error {
	d, ok := text.ParseDuration(typed)
	if !ok {
		return errors.New("write a duration with a unit, such as 30s, 5min or 1h")
	}
	*v = DurationValue(d)
	return nil
}

func (v *DurationValue) String() string { return time.Duration(*v).String() }

// Type names the argument in the help.
func (*DurationValue) Type() string { return "duration" }
