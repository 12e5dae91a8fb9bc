package pgwire

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/gregorhq/gregor/internal/sql/pgvalue"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const allRows = math.MaxInt64

// portal is a statement with the values of its parameters. A cursor is a portal too.
type portal struct {
	*statement
	values          []value.Value
	formats         formats
	describesItself bool // as in the simple protocol, where the columns are known only with the first rows
	isHeld          bool // it outlasts its transaction
	madeIn          *transaction
	depth           int // the savepoints that its transaction had
	memory          int64

	result *result // nil until it is opened
	hasRun bool
}

func (s *session) portalOf(name string) (*portal, error) {
	if p := s.portals[name]; p != nil {
		return p, nil
	}
	return nil, failf(syntax.InvalidCursorName, "cursor %q does not exist", name)
}

func (s *session) addPortal(name string, p *portal) error {
	if s.portals[name] != nil {
		return failf(syntax.DuplicateCursor, "cursor %q already exists", name)
	}
	p.madeIn, p.depth = s.transaction, len(s.transaction.savepoints)
	p.memory = keptBytes(len(name) + len(p.text) + value.SizeOf(p.values))
	if err := s.keep(len(s.portals), p.memory, "cursors"); err != nil {
		return err
	}
	s.portals[name] = p
	return nil
}

func (s *session) closePortal(name string) {
	if p := s.portals[name]; p != nil {
		s.stopReading(p)
		s.server.Memory.Give(p.memory)
		delete(s.portals, name)
	}
}

func (s *session) closePortals(isChosen func(*portal) bool) {
	for name, p := range s.portals {
		if isChosen(p) {
			s.closePortal(name)
		}
	}
}

func (s *session) stopReading(p *portal) {
	if p.result != nil {
		s.finish(p.result, nil)
		p.result.close()
	}
}

// finish counts a query once, at its error, at its last row, or when its client needs no more rows.
func (s *session) finish(r *result, err error) {
	if !r.isCounted {
		r.isCounted = true
		s.count(err)
	}
}

func (s *session) count(err error) {
	if s.Count != nil {
		s.Count(outcomeOf(err))
	}
}

// execute runs a portal, or continues it, for up to some rows.
func (s *session) execute(ctx context.Context, p *portal, limit int64) error {
	if s.transaction.hasFailed && !p.isForFailed {
		return errFailed
	}
	tag, err := s.advance(ctx, p, limit)
	s.sendWarnings()
	switch {
	case err != nil:
		return located{err, p.text}
	case tag != "":
		s.send(&pgproto3.CommandComplete{CommandTag: []byte(tag)})
	case p.open != nil:
		s.send(&pgproto3.PortalSuspended{})
	default:
		s.send(&pgproto3.EmptyQueryResponse{})
	}
	return nil
}

// advance returns no tag if the portal may have more rows.
func (s *session) advance(ctx context.Context, p *portal, limit int64) (tag string, err error) {
	if p.open == nil && p.hasRun {
		return "", failf(syntax.NotInPrerequisiteState, "the portal has already run")
	} else if p.open == nil {
		p.hasRun = true
		return p.run(ctx, p)
	}
	sent, err := s.sendRows(ctx, p, p, limit)
	switch {
	case err != nil || sent == limit:
		return "", err
	case p.tag == "SELECT":
		return fmt.Sprint("SELECT ", sent), nil
	}
	return p.tag, nil
}

// start opens a portal's result, unless it is open.
func (s *session) start(ctx context.Context, p *portal) (err error) {
	if p.result != nil {
		return nil
	}
	if p.result, err = p.open(ctx, p.values); err != nil {
		s.count(err)
	}
	return err
}

// sendRows sends the next rows of one portal as those of another, which differ for FETCH. to is nil for MOVE.
func (s *session) sendRows(ctx context.Context, from, to *portal, limit int64) (sent int64, err error) {
	continues := from.result != nil
	if err := s.start(ctx, from); err != nil {
		return 0, err
	}
	r := from.result
	defer func() {
		if err != nil && ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		if err != nil || sent < limit {
			s.finish(r, err)
		}
		if err != nil {
			r.fail(err)
		}
	}()
	if err := r.fill(ctx); err != nil {
		return 0, err
	}
	if continues && r.checkAccess != nil {
		if err := r.checkAccess(ctx); err != nil {
			return 0, err
		}
	}
	if err := s.beginRows(r, to); err != nil {
		return 0, err
	}
	for s.codec.Zone = s.settings.zone; sent < limit && s.broken == nil; sent++ {
		row, isFound, err := r.next(ctx)
		if err == nil && isFound && to != nil {
			err = s.sendRow(row, r.columns, to.formats)
		}
		if err != nil || !isFound {
			return sent, err
		}
	}
	return sent, s.broken
}

// beginRows makes sure that the client knows the columns which the rows will have.
func (s *session) beginRows(r *result, to *portal) error {
	if to == nil {
		return nil
	}
	isSame := func(a, b pgvalue.Column) bool { return a.Name == b.Name && a.OID == b.OID }
	if to.describesItself {
		s.sendColumns(r.columns, nil)
	} else if !slices.EqualFunc(to.columns, r.columns, isSame) {
		return errReplanned
	}
	return nil
}

// cells has the buffers for a row.
type cells struct {
	bytes []byte
	row   pgproto3.DataRow
}

func (s *session) sendRow(row []value.Value, columns []pgvalue.Column, f formats) (err error) {
	c := &s.cells
	if c.bytes == nil {
		c.bytes = make([]byte, 0, 256) // so that empty text is not nil, which is NULL
	}
	c.bytes, c.row.Values = c.bytes[:0], c.row.Values[:0]
	for i, v := range row {
		if v.IsNull() {
			c.row.Values = append(c.row.Values, nil)
			continue
		}
		if v.Kind() == value.String && strings.IndexByte(v.Text(), 0) >= 0 { // clients in C would silently cut it there
			return failf(syntax.CharacterNotInRepertoire, "a value of the column %q has the character 0x00, which PostgreSQL's text cannot hold",
				columns[i].Name).Try("leave the column out, or read it with gregor sql")
		}
		start := len(c.bytes)
		if c.bytes, err = s.codec.Append(c.bytes, v, &columns[i], f.isBinary(i)); err != nil {
			return err
		}
		c.row.Values = append(c.row.Values, c.bytes[start:])
	}
	s.send(&c.row)
	return nil
}
