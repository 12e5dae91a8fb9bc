package command

import (
	"errors"
	"time"

	"github.com/gregorhq/gregor/internal/base/timetext"
)

// Duration is a duration flag. Unlike pflag's, it takes all that timetext.ParseDuration takes.
type Duration time.Duration

func (*Duration) Type() string { return "duration" }

func (d *Duration) String() string {
	if *d == 0 {
		return "0" // pflag leaves this default out of the help
	}
	return time.Duration(*d).String()
}

func (d *Duration) Set(text string) error {
	v, err := timetext.ParseDuration(text)
	*d = Duration(v)
	return err
}

// PositiveDuration is a duration flag that must be greater than 0.
type PositiveDuration time.Duration

func (d *PositiveDuration) String() string { return time.Duration(*d).String() }
func (*PositiveDuration) Type() string     { return "duration" }

func (d *PositiveDuration) Set(text string) error {
	if err := (*Duration)(d).Set(text); err != nil || *d > 0 {
		return err
	}
	return errors.New("must be greater than 0")
}
