package records

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/service/admin"
)

func TestDelayIsNotSentUncheckedInSilence(t *testing.T) {
	for _, test := range []struct {
		rules        admin.RecordRules
		fails, warns bool
	}{
		{admin.RecordRules{Timed: true}, false, false},
		{admin.RecordRules{}, true, false},
		{admin.RecordRules{Unknown: kerr.RequestTimedOut}, true, false},
		{admin.RecordRules{Unknown: kerr.TopicAuthorizationFailed}, false, true},
	} {
		warned := false
		err := checkTimed(func(string, ...any) { warned = true }, "t", test.rules)
		if (err != nil) != test.fails || warned != test.warns {
			t.Errorf("%+v: error %v, warning %t", test, err, warned)
		}
	}
}
