package pgwire

// This file has the two query protocols. The simple one sends text, and gets text. The extended one parses a statement, binds it to
// parameters as a portal, and executes that, each with a message of its own.

import (
	"context"
	"unicode/utf8"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/gregorhq/gregor/internal/sql/pglex"
	"github.com/gregorhq/gregor/internal/sql/pgvalue"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// withStatements splits the text of a message. Its tokens and trees take far more memory than its bytes.
func (s *session) withStatements(text string, use func([][]pglex.Token) error) error {
	const bytesPerByte = 100
	switch {
	case len(text) > maxTextBytes:
		return failf(syntax.ProgramLimitExceeded, "the query is longer than %d KiB", maxTextBytes>>10).
			Try("put long lists into a topic, and join it")
	case !utf8.ValidString(text):
		return failf(syntax.CharacterNotInRepertoire, `invalid byte sequence for encoding "UTF8"`)
	}
	needed := int64(len(text)) * bytesPerByte
	if err := s.server.Memory.Take(needed, "the text of the query"); err != nil {
		return err
	}
	defer s.server.Memory.Give(needed)
	tokens, err := pglex.All(text)
	if err == nil {
		err = use(pglex.Split(tokens))
	}
	if err != nil {
		return located{err, text}
	}
	return nil
}

// query runs the simple protocol.
func (s *session) query(text string) error {
	s.forgetStatement("")
	s.closePortal("")
	return s.withStatements(text, func(statements [][]pglex.Token) error {
		if len(statements) == 0 {
			s.send(&pgproto3.EmptyQueryResponse{})
		}
		for _, tokens := range statements {
			s.begin().hasSeveral = len(statements) > 1
			if err := s.limited(func(ctx context.Context) error { return s.runAtOnce(ctx, text, tokens) }); err != nil {
				return err
			}
		}
		return nil
	})
}

func (s *session) runAtOnce(ctx context.Context, text string, tokens []pglex.Token) error {
	st, err := s.parse(text, tokens, nil)
	if err != nil {
		return err
	}
	if len(st.parameters) > 0 {
		return failf(syntax.UndefinedParameter, "there is no parameter $%d", len(st.parameters))
	}
	p := &portal{statement: st, describesItself: true}
	defer s.stopReading(p)
	return s.execute(ctx, p, allRows)
}

// extended takes a message of the extended protocol.
func (s *session) extended(message pgproto3.FrontendMessage) error {
	s.begin()
	switch m := message.(type) {
	case *pgproto3.Parse:
		return s.withStatements(m.Query, func(statements [][]pglex.Token) error { return s.prepare(m, statements) })
	case *pgproto3.Bind:
		return s.bind(m)
	case *pgproto3.Describe:
		return s.describe(m)
	case *pgproto3.Execute:
		p, err := s.portalOf(m.Portal)
		if err != nil {
			return err
		}
		limit := int64(int32(m.MaxRows))
		if limit <= 0 {
			limit = allRows
		}
		return s.limited(func(ctx context.Context) error { return s.execute(ctx, p, limit) })
	case *pgproto3.Close:
		if m.ObjectType == 'S' {
			s.forgetStatement(m.Name)
		} else {
			s.closePortal(m.Name)
		}
		s.send(&pgproto3.CloseComplete{})
	}
	return nil
}

func (s *session) prepare(m *pgproto3.Parse, statements [][]pglex.Token) (err error) {
	if m.Name == "" {
		s.forgetStatement("")
	}
	st := &statement{run: func(context.Context, *portal) (string, error) { return "", nil }, isForFailed: true}
	switch {
	case s.statements[m.Name] != nil:
		return failf(syntax.DuplicatePreparedStatement, "prepared statement %q already exists", m.Name)
	case len(statements) > 1:
		return failf(syntax.SyntaxError, "cannot insert multiple commands into a prepared statement")
	case len(statements) == 1:
		if st, err = s.parse(m.Query, statements[0], m.ParameterOIDs); err != nil {
			return err
		}
	}
	if st.describe != nil {
		if err := s.limited(st.describe); err != nil {
			s.count(err)
			return err
		}
	}
	st.bytes += keptBytes(len(m.Name) + len(m.Query) + bytesPerItem*(len(st.parameters)+len(st.columns)))
	if err := s.keep(len(s.statements), st.bytes, "prepared statements"); err != nil {
		return err
	}
	s.statements[m.Name] = st
	s.send(&pgproto3.ParseComplete{})
	return nil
}

// bytesPerItem is about what a parameter or a column takes.
const bytesPerItem = 64

// keptBytes estimates the memory of a statement or a portal.
func keptBytes(content int) int64 { return 1024 + 2*int64(content) }

// keep takes the memory for one more thing of a kind.
func (s *session) keep(present int, bytes int64, what string) error {
	const maxKept = 2000 // drivers keep up to 512 statements
	if present >= maxKept {
		return failf(syntax.ProgramLimitExceeded, "a session has at most %d %s", maxKept, what).Try("close those that you no longer need")
	}
	return s.server.Memory.Take(bytes, "the session's "+what)
}

func (s *session) statementOf(name string) (*statement, error) {
	if st := s.statements[name]; st != nil {
		return st, nil
	}
	return nil, failf(syntax.InvalidSQLStatementName, "prepared statement %q does not exist", name)
}

func (s *session) forgetStatement(name string) {
	if st := s.statements[name]; st != nil {
		s.server.Memory.Give(st.bytes)
		delete(s.statements, name)
	}
}

func (s *session) forgetStatements() {
	for name := range s.statements {
		s.forgetStatement(name)
	}
}

// formats are those of a message's parameters or results. One stands for all, and none for text.
type formats []int16

func (f formats) isBinary(i int) bool {
	return len(f) > 0 && f[min(i, len(f)-1)] == pgproto3.BinaryFormat
}

func (f formats) check(n int, what string) error {
	if len(f) > 1 && len(f) != n {
		return failf(syntax.ProtocolViolation, "bind message has %d formats but %d %s", len(f), n, what)
	}
	for _, code := range f {
		if code != pgproto3.TextFormat && code != pgproto3.BinaryFormat {
			return failf(syntax.InvalidParameterValue, "unsupported format code: %d", code)
		}
	}
	return nil
}

func (s *session) bind(m *pgproto3.Bind) error {
	if m.DestinationPortal == "" {
		s.closePortal("")
	}
	st, err := s.statementOf(m.PreparedStatement)
	if err != nil {
		return err
	}
	if s.transaction.hasFailed && !st.isForFailed {
		return errFailed
	}
	p := &portal{statement: st, formats: append(formats(nil), m.ResultFormatCodes...)}
	if err := p.formats.check(len(st.columns), "result columns"); err != nil {
		return err
	}
	if p.values, err = s.parseParameters(m, st.parameters); err != nil {
		return err
	}
	if err := s.addPortal(m.DestinationPortal, p); err != nil {
		return err
	}
	s.send(&pgproto3.BindComplete{})
	return nil
}

func (s *session) parseParameters(m *pgproto3.Bind, types []pgvalue.OID) (values []value.Value, err error) {
	if len(m.Parameters) != len(types) {
		return nil, failf(syntax.ProtocolViolation, "bind message supplies %d parameters, but prepared statement %q requires %d",
			len(m.Parameters), m.PreparedStatement, len(types))
	}
	codes := formats(m.ParameterFormatCodes)
	values, err = make([]value.Value, len(types)), codes.check(len(types), "parameters")
	s.codec.Zone = s.settings.zone
	for i := 0; i < len(types) && err == nil; i++ {
		values[i], err = s.codec.Parse(m.Parameters[i], types[i], codes.isBinary(i))
	}
	return values, err
}

func (s *session) describe(m *pgproto3.Describe) error {
	if m.ObjectType == 'S' {
		st, err := s.statementOf(m.Name)
		if err == nil {
			s.send(&pgproto3.ParameterDescription{ParameterOIDs: st.parameters})
			s.sendColumns(st.columns, nil)
		}
		return err
	}
	p, err := s.portalOf(m.Name)
	if err == nil {
		s.sendColumns(p.columns, p.formats)
	}
	return err
}

// sendColumns takes nil for a statement without rows.
func (s *session) sendColumns(columns []pgvalue.Column, f formats) {
	if columns == nil {
		s.send(&pgproto3.NoData{})
		return
	}
	fields := make([]pgproto3.FieldDescription, len(columns))
	for i, c := range columns {
		fields[i] = pgproto3.FieldDescription{Name: []byte(printable(c.Name)), DataTypeOID: c.OID, DataTypeSize: c.Size(),
			TypeModifier: c.Modifier}
		if f.isBinary(i) {
			fields[i].Format = pgproto3.BinaryFormat
		}
	}
	s.send(&pgproto3.RowDescription{Fields: fields})
}
