package worker

// A failed status has its error twice: as Kafka Connect's trace, and in parts for user interfaces.

import (
	"errors"
	"strings"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// maxFailurePart limits the size of a status. The trace has the rest.
const maxFailurePart = 2000

// childError is an error that has come from a child process.
type childError struct {
	trace   string
	failure *host.Failure // may be nil
}

func (e *childError) Error() string { return e.trace }

// failureOf returns the parts of an error for a status, or nil for nil.
func failureOf(err error) *host.Failure {
	if err == nil {
		return nil
	}
	if remote, ok := errors.AsType[*childError](err); ok && remote.failure != nil {
		return remote.failure
	}
	f := host.FailureOf(err)
	remedies := f.Remedies
	f.Cause, f.Place, f.Remedies, f.Err = headline(f.Cause), headline(f.Place), nil, nil
	for _, remedy := range remedies {
		f.Remedies = append(f.Remedies, headline(remedy))
	}
	return f
}

// headline returns the first line of an error. If that only introduces a list of attempts, it adds the last one, which has decided.
func headline(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	first, last := lines[0], ""
	for _, line := range lines[1:] {
		if !strings.HasSuffix(first, ":") || !strings.HasPrefix(line, "\t") {
			break
		}
		last = " " + strings.TrimSpace(line)
	}
	return diagnose.Clip(first+last, maxFailurePart)
}

// failure returns nil unless the status has an error. Version 0.9 and Kafka Connect store only its trace.
func (s status) failure() *host.Failure {
	if s.Failure != nil || s.Trace == nil || *s.Trace == "" {
		return s.Failure
	}
	return &host.Failure{Cause: headline(*s.Trace)}
}
