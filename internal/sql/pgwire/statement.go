package pgwire

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/gregorhq/gregor/internal/sql/pglex"
	"github.com/gregorhq/gregor/internal/sql/pgvalue"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// statement is a parsed one. It has either open or run.
type statement struct {
	text        string // of its whole message
	parameters  []pgvalue.OID
	columns     []pgvalue.Column // nil if it has no rows
	isForFailed bool             // a failed transaction can run it
	bytes       int64            // that it has taken of the shared memory

	// describe sets the columns, and the types of the parameters that are 0. It is nil if they are known.
	describe func(context.Context) error
	// open starts a query, whose command tag is tag.
	open func(ctx context.Context, parameters []value.Value) (*result, error)
	tag  string
	// run runs a command, and returns its tag.
	run func(context.Context, *portal) (string, error)
}

// parser reads the statements that the session runs itself. At a mistake, it panics with a *syntax.Error.
type parser struct {
	*session
	text   string
	tokens []pglex.Token // that are left
	types  []pgvalue.OID // of the parameters
}

// writes are the first words of the statements that would change something.
var writes = strings.Fields(`alter analyze call checkpoint cluster comment create delete do drop grant import insert lock merge notify pause
	reassign refresh reindex resume revoke security truncate update vacuum`)

// parse takes the tokens of one statement, and the types that the client has given its parameters.
func (s *session) parse(text string, tokens []pglex.Token, types []pgvalue.OID) (st *statement, err error) {
	defer syntax.Catch(&err)
	p := &parser{session: s, text: text, tokens: tokens, types: parameterTypes(tokens, types)}
	endsFailure := slices.ContainsFunc([]string{"commit", "end", "rollback", "abort"}, tokens[0].Is)
	if s.transaction.hasFailed && !endsFailure {
		return nil, errFailed
	}
	st = p.statement()
	if len(p.tokens) > 0 {
		p.unexpected()
	}
	st.text, st.isForFailed = text, endsFailure
	if st.parameters == nil {
		st.parameters = p.types
	}
	return st, nil
}

// parameterTypes has a type for each parameter of a statement, which is 0 if the client has left it open.
func parameterTypes(tokens []pglex.Token, given []pgvalue.OID) []pgvalue.OID {
	types := slices.Clone(given)
	for _, t := range tokens {
		if t.Kind != pglex.Parameter {
			continue
		}
		n, err := strconv.ParseUint(t.Text, 10, 16)
		if err != nil || n == 0 {
			panic(syntax.Errorf(spanOf(t), "there is no parameter $%s", t.Text).WithCode(syntax.UndefinedParameter))
		}
		types = append(types, make([]pgvalue.OID, max(int(n)-len(types), 0))...)
	}
	for i := range types {
		if types[i] == pgtype.UnknownOID {
			types[i] = 0
		}
	}
	return types
}

func (p *parser) statement() *statement {
	switch first := p.next(); {
	case p.accept("begin"):
		p.acceptNoise()
		return p.beginBlock("BEGIN")
	case p.accept("start", "transaction"):
		return p.beginBlock("START TRANSACTION")
	case p.accept("commit"), p.accept("end"):
		return p.endBlock(true)
	case p.accept("rollback"), p.accept("abort"):
		return p.endBlock(false)
	case p.accept("savepoint"):
		return p.savepoint()
	case p.accept("release"):
		return p.releaseSavepoint()
	case p.accept("set"):
		return p.setCommand()
	case p.accept("reset"):
		return p.reset()
	case p.accept("show"):
		return p.show()
	case p.accept("declare"):
		return p.declare()
	case p.accept("fetch"), p.accept("move"):
		return p.fetch(first.Is("move"))
	case p.accept("close"):
		return p.closeCursor()
	case p.accept("deallocate"):
		return p.deallocate()
	case p.accept("discard"):
		return p.discard()
	case p.accept("unlisten"):
		p.take()
		return command("UNLISTEN", func() error { return nil })
	case p.seesDeclaration():
		return p.declaration()
	case slices.ContainsFunc(writes, first.Is):
		panic(syntax.Errorf(spanOf(first), "cannot execute %s, because this port only reads; gregor sql creates and changes views",
			strings.ToUpper(first.Text)).
			Try("write records with a Kafka client, or with gregor produce").WithCode(syntax.ReadOnlyTransaction))
	case first.Is("copy"):
		panic(syntax.Errorf(spanOf(first), "COPY is not supported").
			Try("run the SELECT itself, as with psql --csv; gregor sql -o csv and -o parquet also write files").
			WithCode(syntax.FeatureNotSupported))
	case first.Is("prepare"), first.Is("execute"), first.Is("listen"):
		panic(syntax.Errorf(spanOf(first), "the statement %s is not supported", strings.ToUpper(first.Text)).
			WithCode(syntax.FeatureNotSupported))
	}
	return p.query()
}

// command returns a statement without rows or parameters.
func command(tag string, run func() error) *statement {
	return &statement{run: func(context.Context, *portal) (string, error) { return tag, run() }}
}

func (p *parser) deallocate() *statement {
	s := p.session
	if p.accept("prepare"); p.accept("all") {
		return command("DEALLOCATE ALL", func() error { s.forgetStatements(); return nil })
	}
	name := p.name()
	return command("DEALLOCATE", func() error {
		_, err := s.statementOf(name)
		s.forgetStatement(name)
		return err
	})
}

func (p *parser) discard() *statement {
	s := p.session
	switch what := p.next(); {
	case p.accept("plans"), p.accept("sequences"):
		return command("DISCARD "+strings.ToUpper(what.Text), func() error { return nil })
	case p.accept("temp"), p.accept("temporary"):
		return command("DISCARD TEMP", func() error { s.forgetDeclarations(); return nil })
	}
	p.expect("all")
	return command("DISCARD ALL", func() error {
		if s.transaction.isBlock {
			return failf(syntax.ActiveSQLTransaction, "DISCARD ALL cannot run inside a transaction block")
		}
		s.release()
		s.settings = s.initial
		return nil
	})
}

func spanOf(t pglex.Token) syntax.Span { return syntax.Span{Start: t.Start, End: t.End} }

// next returns an End after the last token.
func (p *parser) next() pglex.Token {
	if len(p.tokens) == 0 {
		return pglex.Token{}
	}
	return p.tokens[0]
}

func (p *parser) take() pglex.Token {
	taken := p.next()
	if taken.Kind == pglex.End {
		p.unexpected()
	}
	p.tokens = p.tokens[1:]
	return taken
}

// takeRest returns at least one token.
func (p *parser) takeRest() []pglex.Token {
	rest := p.tokens
	p.take()
	p.tokens = nil
	return rest
}

func (p *parser) sees(words ...string) bool {
	return len(p.tokens) >= len(words) && slices.EqualFunc(p.tokens[:len(words)], words, pglex.Token.Is)
}

func (p *parser) accept(words ...string) bool {
	isSeen := p.sees(words...)
	if isSeen {
		p.tokens = p.tokens[len(words):]
	}
	return isSeen
}

func (p *parser) expect(words ...string) {
	if !p.accept(words...) {
		p.unexpected()
	}
}

func (p *parser) name() string {
	if !p.next().IsName() {
		p.unexpected()
	}
	return p.take().Text
}

func (p *parser) unexpected() {
	if t := p.next(); t.Kind != pglex.End {
		panic(syntax.Errorf(spanOf(t), "syntax error at or near %q", p.text[t.Start:t.End]).WithCode(syntax.SyntaxError))
	}
	panic(failf(syntax.SyntaxError, "syntax error at end of input"))
}
