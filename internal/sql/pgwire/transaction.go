package pgwire

// A transaction writes nothing, so all that it can undo is settings and cursors. Each statement has one: outside a block, it lasts until
// the client has been told that the session is ready.

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/sql/scan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
)

const (
	isolationSetting        = "transaction_isolation"
	defaultIsolationSetting = "default_transaction_isolation"
)

var isolationLevels = []string{"read committed", "read uncommitted", "repeatable read", "serializable"}

type transaction struct {
	isBlock    bool // it has begun with BEGIN
	hasSeveral bool // it is that of a message with several statements
	hasFailed  bool
	began      time.Time
	before     settings
	savepoints []savepoint
	isolation  string
	hasRead    bool
	snapshot   *scan.Snapshot // nil unless its reads are repeatable
}

type savepoint struct {
	name     string
	settings settings
}

// begin starts a transaction, unless the session is in one.
func (s *session) begin() *transaction {
	if s.transaction == nil {
		s.transaction = &transaction{began: time.Now(), before: s.settings, isolation: s.settings.get(defaultIsolationSetting)}
	}
	return s.transaction
}

// read is called before each read of topics. It returns nil unless that must be repeatable.
func (t *transaction) read() *scan.Snapshot {
	if isRepeatable := slices.Index(isolationLevels, t.isolation) >= 2; isRepeatable && !t.hasRead {
		t.snapshot = new(scan.Snapshot)
	}
	t.hasRead = true
	return t.snapshot
}

func (t *transaction) setIsolation(level string) error {
	if t.hasRead && level != t.isolation {
		return failf(syntax.ActiveSQLTransaction, "SET TRANSACTION ISOLATION LEVEL must be called before any query")
	}
	t.isolation = level
	return nil
}

// abort follows an error.
func (s *session) abort() {
	if t := s.begin(); t.isBlock {
		t.hasFailed = true
	} else {
		s.endTransaction(false)
	}
}

func (s *session) endTransaction(commits bool) {
	t := s.transaction
	if s.settings = s.settings.withoutLocal(); !commits {
		s.settings = t.before
	}
	s.closePortals(func(p *portal) bool { return !p.isHeld || !commits && p.madeIn == t })
	s.transaction = nil
}

func (p *parser) acceptNoise() { _ = p.accept("work") || p.accept("transaction") }

// modes parses those of a transaction, and returns its isolation level, or "". The others change nothing where nothing is written.
func (p *parser) modes() (isolation string) {
	for len(p.tokens) > 0 {
		switch {
		case p.accept("isolation", "level", "serializable"):
			isolation = "serializable"
		case p.accept("isolation", "level", "repeatable", "read"):
			isolation = "repeatable read"
		case p.accept("isolation", "level", "read", "committed"):
			isolation = "read committed"
		case p.accept("isolation", "level", "read", "uncommitted"):
			isolation = "read uncommitted"
		case p.accept("read", "only"), p.accept("read", "write"), p.accept("deferrable"), p.accept("not", "deferrable"), p.accept(","):
		default:
			p.unexpected()
		}
	}
	return isolation
}

func (p *parser) beginBlock(tag string) *statement {
	s, isolation := p.session, p.modes()
	return command(tag, func() error {
		if s.transaction.isBlock {
			s.notify("WARNING", syntax.ActiveSQLTransaction, "there is already a transaction in progress")
		}
		if s.transaction.isBlock = true; isolation == "" {
			return nil
		}
		return s.transaction.setIsolation(isolation)
	})
}

func (p *parser) endBlock(commits bool) *statement {
	if p.acceptNoise(); !commits && p.accept("to") {
		return p.rollbackTo()
	}
	s, chains := p.session, p.accept("and", "chain")
	p.accept("and", "no", "chain")
	return &statement{run: func(context.Context, *portal) (string, error) {
		t := s.transaction
		if !t.isBlock && chains {
			return "", failf(syntax.NoActiveSQLTransaction, "AND CHAIN can only be used in transaction blocks")
		} else if !t.isBlock {
			s.notify("WARNING", syntax.NoActiveSQLTransaction, "there is no transaction in progress")
		}
		isCommitted := commits && !t.hasFailed
		if s.endTransaction(isCommitted); chains {
			next := s.begin()
			next.isBlock, next.isolation = true, t.isolation
		}
		if isCommitted {
			return "COMMIT", nil
		}
		return "ROLLBACK", nil
	}}
}

func (p *parser) savepoint() *statement {
	const maxSavepoints, maxName = 1000, 1000
	s, name := p.session, p.name()
	return command("SAVEPOINT", func() error {
		switch t := s.transaction; {
		case !t.isBlock:
			return failf(syntax.NoActiveSQLTransaction, "SAVEPOINT can only be used in transaction blocks")
		case len(name) > maxName:
			return failf(syntax.ProgramLimitExceeded, "the name of a savepoint has at most %d bytes", maxName)
		case len(t.savepoints) == maxSavepoints: // drivers set one before each statement, and return only to the last
			t.savepoints = slices.Delete(t.savepoints, 0, 1)
			for _, p := range s.portals {
				p.depth = max(p.depth-1, 0)
			}
		}
		s.transaction.savepoints = append(s.transaction.savepoints, savepoint{strings.Clone(name), s.settings})
		return nil
	})
}

// atSavepoint parses a name, and returns a command that calls run with the place of the last savepoint that has it.
func (p *parser) atSavepoint(tag string, run func(t *transaction, i int)) *statement {
	if len(p.tokens) > 1 {
		p.accept("savepoint")
	}
	s, name := p.session, p.name()
	return command(tag, func() error {
		if !s.transaction.isBlock {
			return failf(syntax.NoActiveSQLTransaction, "savepoints can only be used in transaction blocks")
		}
		for i, point := range slices.Backward(s.transaction.savepoints) {
			if point.name == name {
				run(s.transaction, i)
				return nil
			}
		}
		return failf(syntax.InvalidSavepoint, "savepoint %q does not exist", name)
	})
}

func (p *parser) releaseSavepoint() *statement {
	s := p.session
	return p.atSavepoint("RELEASE", func(t *transaction, i int) {
		t.savepoints = t.savepoints[:i]
		for _, p := range s.portals {
			p.depth = min(p.depth, i)
		}
	})
}

func (p *parser) rollbackTo() *statement {
	s := p.session
	return p.atSavepoint("ROLLBACK", func(t *transaction, i int) {
		s.settings, t.savepoints, t.hasFailed = t.savepoints[i].settings, t.savepoints[:i+1], false
		s.closePortals(func(p *portal) bool { return p.madeIn == t && p.depth > i })
	})
}
