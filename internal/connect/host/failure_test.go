package host

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"
)

func TestFailureOfKeepsTheTextAndFindsItsParts(t *testing.T) {
	quoting := errors.New(`invalid input: "a: b; c"`)
	for _, c := range []struct {
		err          error
		place, cause string
		remedies     []string
	}{
		{quoting, "", quoting.Error(), nil},
		{fmt.Errorf("write: %w; correct it", quoting), "", "write: " + quoting.Error(), []string{"correct it"}},
		{fmt.Errorf("%w (twice); wait", io.EOF), "", "EOF (twice); wait", nil},
		{fmt.Errorf("start: %w; b", FailureAt("db:1", fmt.Errorf("%w; a", io.EOF))), "start: db:1", "EOF", []string{"a", "b"}},
		{FailureAt("offset 3", FailureAt("db:1", io.EOF)), "offset 3: db:1", "EOF", nil},
	} {
		f := FailureOf(c.err)
		if f.Place != c.place || f.Cause != c.cause || !slices.Equal(f.Remedies, c.remedies) {
			t.Errorf("%v: got %#v", c.err, f)
		}
		if f.Error() != c.err.Error() || !errors.Is(f, c.err) {
			t.Errorf("%q has become %q", c.err, f)
		}
	}
}
