package sql

import (
	"errors"

	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/sql/scan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// Restarter is a scan.Output that holds back its first rows.
type Restarter interface {
	// Restart discards all that it has got, unless it has passed some of that on. It reports whether it has done so.
	Restart() bool
}

// WithRecentSamples calls do, which binds a statement. If the age of a sample can be why that fails, it forgets the samples, and calls do
// once more if out is nil or restarts. With scans, do also gives the query to scan.Run, which checks that its topics are the sampled ones.
func (s *Session) WithRecentSamples(out scan.Output, scans bool, do func() error) error {
	warn, warned := s.Options.Warn, map[string]bool{}
	defer func() { s.Options.Warn = warn }()
	s.Options.Warn = func(text string) {
		if !warned[text] {
			warned[text] = true
			warn(text)
		}
	}
	reuse := s.Cluster.NoteReuse(scans && s.Options.Shared != nil)
	err := do()
	if !mayBeOfSample(err) || !reuse.Forget() {
		return err
	}
	if restarter, mayRestart := out.(Restarter); out != nil && !(mayRestart && restarter.Restart()) {
		return err
	}
	return do()
}

// mayBeOfSample reports whether an error is a mistake in the statement, a record that does not fit it, or a recreated topic.
func mayBeOfSample(err error) bool {
	_, isMistake := errors.AsType[*syntax.Error](err)
	_, isUnknown := errors.AsType[*tables.UnknownField](err)
	event, isEvent := errors.AsType[follow.Event](err)
	return isMistake || isUnknown || isEvent && event.Kind == follow.Recreated
}
