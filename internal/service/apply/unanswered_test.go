package apply

import (
	"context"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestUnansweredChangesAreNotCalledUndone(t *testing.T) {
	p := &Plan{cluster: &Cluster{}}
	for _, result := range []error{nil, context.DeadlineExceeded, kerr.PolicyViolation, kerr.RequestTimedOut} {
		c := &Change{overlaps: true}
		c.steps = append(c.steps, func(context.Context) error { return result })
		p.Changes = append(p.Changes, c)
	}
	const want = "2 had no answer, and may have been made; 1 of 4 changes are done"
	if err := p.Run(t.Context(), func(string) {}); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}
