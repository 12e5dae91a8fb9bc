package pgwire

import (
	"context"
	"fmt"
	"strconv"

	"github.com/gregorhq/gregor/internal/sql/pglex"
	"github.com/gregorhq/gregor/internal/sql/syntax"
)

func (p *parser) declare() *statement {
	s, name := p.session, p.name()
	for !p.accept("cursor") {
		if p.sees("binary") || p.sees("scroll") {
			panic(syntax.Errorf(spanOf(p.next()), "a cursor can only move forward, and has the format of its FETCH").
				WithCode(syntax.FeatureNotSupported))
		} else if !p.accept("no", "scroll") && !p.accept("insensitive") {
			p.expect("asensitive")
		}
	}
	isHeld := p.accept("with", "hold")
	p.accept("without", "hold")
	p.expect("for")
	query := p.query()
	query.text = p.text
	run := func(ctx context.Context, own *portal) (string, error) {
		if t := s.transaction; !isHeld && !t.isBlock && !t.hasSeveral {
			return "", failf(syntax.NoActiveSQLTransaction, "DECLARE CURSOR can only be used in transaction blocks")
		}
		cursor := &portal{statement: new(*query), values: own.values, isHeld: isHeld}
		if query.describe != nil { // for a prepared statement too, since nothing has told the client the cursor's columns
			if err := query.describe(ctx); err != nil {
				return "", err
			}
			cursor.columns = query.columns
		}
		if err := s.addPortal(name, cursor); err != nil {
			return "", err
		}
		return "DECLARE CURSOR", s.start(ctx, cursor)
	}
	return &statement{parameters: query.parameters, describe: query.describe, run: run}
}

// direction returns how many rows a FETCH or a MOVE takes.
func (p *parser) direction() int64 {
	first, isForward := p.next(), p.accept("forward")
	switch {
	case p.accept("all"):
		return allRows
	case p.next().Kind == pglex.Number:
		if n, err := strconv.ParseInt(p.take().Text, 10, 64); err == nil && n > 0 {
			return n
		}
	case isForward && !p.sees("-"), p.accept("next"), p.sees("from"), p.sees("in"), len(p.tokens) == 1:
		return 1
	}
	panic(syntax.Errorf(spanOf(first), "cursor can only scan forward").
		Try("use NEXT, ALL or a positive count").WithCode(syntax.NotInPrerequisiteState))
}

func (p *parser) fetch(isMove bool) *statement {
	s, count := p.session, p.direction()
	_ = p.accept("from") || p.accept("in")
	name, st := p.name(), &statement{}
	if cursor := s.portals[name]; cursor != nil && !isMove {
		st.columns = cursor.columns
	}
	st.run = func(ctx context.Context, own *portal) (string, error) {
		cursor, err := s.portalOf(name)
		if err != nil {
			return "", err
		} else if cursor.open == nil {
			return "", failf(syntax.NotInPrerequisiteState, "portal %q has no rows", name)
		}
		tag := "FETCH "
		if isMove {
			tag, own = "MOVE ", nil
		}
		n, err := s.sendRows(ctx, cursor, own, count)
		if err != nil {
			return "", withoutPosition(err)
		}
		return fmt.Sprint(tag, n), nil
	}
	return st
}

// withoutPosition is for an error whose position is in another statement than the one that the client has sent.
func withoutPosition(err error) error {
	if mistake, isMistake := err.(*syntax.Error); isMistake && mistake.End > 0 {
		return failf(mistake.Code, "%s", mistake.Message).Try("%s", mistake.Remedy)
	}
	return err
}

func (p *parser) closeCursor() *statement {
	s := p.session
	if p.accept("all") {
		return command("CLOSE CURSOR ALL", func() error {
			s.closePortals(func(*portal) bool { return true })
			return nil
		})
	}
	name := p.name()
	return command("CLOSE CURSOR", func() error {
		_, err := s.portalOf(name)
		s.closePortal(name)
		return err
	})
}
