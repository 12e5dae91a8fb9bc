package plan

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/flink"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const maxSources = 8

// binding is what the binders of one statement share.
type binding struct {
	script  *Script
	catalog tables.Catalog
	exprs   *expr.Binder
	columns map[columnID]*expr.Expr
	inner   map[*Source][]*binder // of the branches of derived sources
	selects int
	isBound bool // only keys can still be added

	// These serve the queries in expressions; see subquery.go.
	ctx     context.Context
	totals  *totals
	failure error // of such a query; it need not be a *syntax.Error
}

// totals counts for a statement and the queries in its expressions.
type totals struct{ selects, reads int }

// binder builds one Query. At a mistake, its methods panic with a *syntax.Error.
type binder struct {
	*Query
	*binding
	views         []*syntax.View // those that a name can mean, the latest last
	visible       []*Source      // the sources whose columns a name can mean
	starred       []*Source
	shown         []starred     // the columns that its stars have given
	listed        []int         // the places of the columns that no * has given
	pending       []columnID    // the computed columns that are being bound
	aliases       []value.Field // the outputs that a name can mean
	using         []*usingColumn
	firstKeys     []int       // the outputs of DISTINCT ON
	isOutermost   bool        // its result goes to the user
	allowsRanks   bool        // and other functions with OVER
	navigation    *navigation // nil outside a pattern
	testsElements bool        // it runs for each row of the outer query; see existsElement
	isPastFrom    bool
	isPastWhere   bool
	sets          [][]int      // the keys of each grouping set; nil without them
	expanded      *Source      // for the function that gives rows in the list of the SELECT; may be nil
	outer         *binder      // of the query whose expression has this one, or one around it; may be nil
	correlation   *correlation // nil unless the query is in an expression
}

// Bind returns the plan of a query. now is the zero time for a continuous one. A mistake is a *syntax.Error.
func Bind(ctx context.Context, s *syntax.Select, script *Script, catalog tables.Catalog, now time.Time) (*Query, error) {
	return newBinder(ctx, s, script, catalog, now, nil).bindStatement()
}

// preferFailure, when deferred before syntax.Catch, returns the error of a query in an expression as it is.
func (b *binder) preferFailure(err *error) { *err = cmp.Or(b.failure, *err) }

// endIfCancelled lets no long evaluation of constants outlast the context.
func (b *binder) endIfCancelled() error {
	if err := b.ctx.Err(); err != nil {
		b.failure = err
		panic(syntax.Errorf(syntax.Span{}, "%v", err))
	}
	return nil
}

func (b *binder) bindStatement() (_ *Query, err error) {
	defer b.preferFailure(&err)
	defer syntax.Catch(&err)
	b.isOutermost = b.outer == nil
	if err := b.bind(b.ctx); err != nil {
		return nil, err
	}
	if b.isOutermost {
		b.showStar()
		b.Rests = b.rests()
		b.restoreRepeatedNames()
	}
	for _, e := range b.Outputs[:len(b.Columns)] {
		if u := b.useOf(e); u != nil {
			u.IsCopied = true
		}
	}
	for _, source := range b.Sources {
		if t := source.Table; t.IsPolicyUnknown {
			return nil, syntax.Errorf(source.Syntax.Table.Span,
				"you may not see whether %s is compacted, so it is unknown what its rows are", t.Name).
				Try("start with CREATE TEMPORARY TABLE %s WITH ('read' = 'table'); or with 'stream', "+
					"or get the DescribeConfigs permission on it",
					tables.QuoteTopic(t.Name))
		}
		b.watchTypes(source)
	}
	for _, source := range b.Sources {
		for i, u := range source.Uses {
			source.Uses[i].IsOrdered = slices.Contains(b.exprs.OrderedSlots, u.Slot)
			source.Uses[i].IsMatched = slices.Contains(b.exprs.MatchedSlots, u.Slot)
		}
	}
	b.Size, b.isBound = b.exprs.Nodes(), true
	return b.Query, nil
}

// newBinder takes the binder of the query whose expression has this one, or nil.
func newBinder(ctx context.Context, s *syntax.Select, script *Script, catalog tables.Catalog, now time.Time, outer *binder) *binder {
	statement := &Statement{Settings: script.Settings, Version: script.Version, Now: now, definitions: map[int][]*expr.Expr{},
		Names: map[int]string{}}
	shared := &binding{script: script, catalog: catalog, columns: map[columnID]*expr.Expr{}, inner: map[*Source][]*binder{}}
	if shared.ctx, shared.totals = ctx, new(totals); outer != nil {
		shared.totals = outer.totals
	}
	b := &binder{Query: &Query{Statement: statement}, binding: shared, outer: outer}
	b.exprs = &expr.Binder{Zone: script.Settings.Zone, Now: now, Version: script.Version, KeepFault: b.KeepFault}
	b.exprs.NowRemedy, b.exprs.Pause = b.nowRemedy, b.endIfCancelled
	b.exprs.Postgres, b.IsPostgres = script.Postgres, script.Postgres != nil
	b.exprs.IsFlink = script.readsFlinkTable(s) || outer != nil && outer.exprs.IsFlink
	if b.exprs.IsFlink && !script.Settings.hasIdleTimeout {
		statement.Settings.IdleTimeout = 0 // Flink's default
	}
	return b.nested(s, script.Views)
}

// nested returns the binder for another SELECT of the statement, and enters it.
func (b *binder) nested(s *syntax.Select, views []*syntax.View) *binder {
	b.selects++
	if b.totals.selects++; b.totals.selects > maxSelects {
		panic(syntax.Errorf(s.Span, "a statement has at most %d SELECTs, with each use of a view", maxSelects).Try("split it"))
	}
	q := &Query{Statement: b.Statement, Syntax: s}
	inner := &binder{Query: q, binding: b.binding, views: slices.Concat(views, s.With), outer: b.outer}
	inner.enter()
	return inner
}

// enter makes names in expressions mean the columns of this query.
func (b *binder) enter() {
	b.exprs.Resolve, b.exprs.ColumnCall, b.exprs.Subquery = b.resolveName, b.columnCall, b.subquery
}

func (b *binder) bind(ctx context.Context) error {
	b.bindCounts()
	s := b.Syntax
	for _, objection := range s.Objections {
		b.exprs.Object(objection)
	}
	if s.IsValues {
		b.requireOneOff(s.Span, "VALUES")
	}
	if len(s.Sources) > maxSources {
		return syntax.Errorf(s.Sources[maxSources].Span, "a query has at most %d tables", maxSources).Try("split it")
	}
	for _, source := range s.Sources {
		if err := b.addSource(ctx, source); err != nil {
			return err
		}
	}
	if s.Match != nil {
		b.bindMatch()
		return nil
	}
	b.isPastFrom = true
	b.Where = b.exprs.Condition(b.takeCorrelation(s.Where), "WHERE")
	expr.RejectAggregates(b.Where, "WHERE", "use HAVING")
	b.takeEqualitiesFromWhere()
	b.takeIntervalsFromWhere()
	b.allowsRanks, b.isPastWhere = true, true
	b.bindOutputs()
	b.groupOperands()
	b.addCorrelatedOutputs()
	b.bindGrouping()
	b.bindFirst()
	b.checkExpanded()
	b.keepResults()
	if b.comparesRows() && b.Version.Has(planversion.OpenStars) {
		b.showStar()
	}
	if b.Now.IsZero() {
		b.Outputs = b.Outputs[:len(b.Columns)]
	}
	return nil
}

// requireOneOff rejects a form in a continuous query.
func (b *binder) requireOneOff(at syntax.Span, what string) {
	if b.Now.IsZero() {
		panic(syntax.Errorf(at, "%s is not supported in a continuous query", what).Try("use it in a one-off query"))
	}
}

// nowRemedy says what a continuous query does instead of comparing a time with the present. A statement with two streams probably
// looks for records that have had no partner in time.
func (b *binder) nowRemedy() string {
	const onView = "select the time into a view, and compare it when you read that: SELECT * FROM v WHERE t > NOW() - INTERVAL '1' HOUR"
	var streams []string
	for _, s := range b.Sources {
		if s.Table.Read != tables.CurrentRows {
			streams = append(streams, tables.QuoteTopic(s.Table.Name))
		}
	}
	if len(streams) < 2 {
		return onView
	}
	var declarations string
	for _, topic := range slices.Compact(slices.Clone(streams[:2])) {
		declarations += fmt.Sprintf("CREATE TEMPORARY TABLE %s (WATERMARK FOR _timestamp AS _timestamp - INTERVAL '30' SECOND); ", topic)
	}
	return fmt.Sprintf("%s; for the records that get no partner within an hour, start with %sand write the interval join "+
		"FROM %s a LEFT JOIN %s b ON b.id = a.id AND b._timestamp BETWEEN a._timestamp AND a._timestamp + INTERVAL '1' HOUR WHERE b.id IS NULL",
		onView, declarations, streams[0], streams[1])
}

func (b *binder) warn(text string) {
	if !slices.Contains(b.Warnings, text) {
		b.Warnings = append(b.Warnings, text)
	}
}

func (b *binder) table(ctx context.Context, name syntax.Name) (*tables.Table, error) {
	for _, other := range b.Sources {
		if other.Syntax.Table.Text == name.Text {
			return other.Table, nil
		}
	}
	t, err := b.catalog.Table(ctx, b.script.TopicOf(name))
	if err != nil {
		return nil, err
	}
	t.IsContinuous = b.exprs.Now.IsZero()
	if f, d := flink.Find(b.script.FlinkTables, name), b.script.DeclarationOf(t.Name); f != nil {
		b.followOptions(f)
		t.DeclareFlink(f, d)
	} else if d != nil {
		t.Declare(d)
	}
	t.AddCommitColumn()
	if err := t.Finish(); err != nil {
		return nil, err
	}
	for _, caveat := range t.Caveats {
		b.warn(caveat)
	}
	return t, nil
}

// readTopic gives a source its table.
func (b *binder) readTopic(ctx context.Context, s *Source) (err error) {
	if b.totals.reads++; b.totals.reads > MaxReads {
		return syntax.Errorf(s.Syntax.Span, "a statement reads at most %d tables, with each use of a view", MaxReads).Try("split it")
	}
	if err := b.requireOnPath(s.Syntax.Table); err != nil {
		return err
	}
	if s.Table, err = b.table(ctx, s.Syntax.Table); err != nil {
		return err
	}
	b.Sources = append(b.Sources, s)
	return nil
}

func (b *binder) giveTable(ctx context.Context, s *Source) error {
	if of := s.Syntax.Unnest; of != nil {
		if of.Kind == syntax.Path && b.From == nil && b.outer == nil {
			return misplacedUnnest(s.Syntax.Span)
		}
		b.bindUnnest(s)
		return nil
	}
	if isDerived, err := b.derive(ctx, s); isDerived || err != nil {
		return err
	}
	return b.readTopic(ctx, s)
}

func (b *binder) addSource(ctx context.Context, written syntax.Source) error {
	s := &Source{Syntax: written, binder: b}
	if err := b.giveTable(ctx, s); err != nil {
		return err
	}
	t := s.Table
	if s.Alias = cmp.Or(written.Alias.Text, t.Name); t.Flink != nil {
		s.Alias = cmp.Or(written.Alias.Text, t.Flink.Name())
	}
	if slices.ContainsFunc(b.From, func(other *Source) bool { return strings.EqualFold(other.Alias, s.Alias) }) {
		return syntax.Errorf(written.Span, "two tables are called %s", s.Alias).Try("give each an alias, as in FROM t a JOIN t b")
	}
	b.From = append(b.From, s)
	b.visible = b.From
	if t.Read == tables.CurrentRows {
		for _, name := range t.PrimaryKey {
			s.PrimaryKey = append(s.PrimaryKey, expr.RequireScalar(b.column(s, []syntax.Name{{Text: name}}, written.Span), "PRIMARY KEY"))
		}
	}
	if t.UsesBefore {
		b.bindWholeRow(s)
	}
	switch isFirst := len(b.From) == 1; {
	case s.Unnest != nil:
		s.Unnest.On = b.exprs.Condition(written.On, "ON")
		expr.RejectAggregates(s.Unnest.On, "ON", "use HAVING")
	case isFirst && written.AsOf != nil:
		return syntax.Errorf(written.AsOf.Span, "AS OF belongs to a joined table").Try("write JOIN t FOR SYSTEM_TIME AS OF o._timestamp")
	case isFirst && written.Window != nil:
		b.bindWindow(s, written.Window)
	case written.Window != nil:
		return syntax.Errorf(written.Window.Span, "only the first table of a query can have a window").
			Try("put this one into a subquery: JOIN (SELECT * FROM TUMBLE(…)) AS name")
	case !isFirst:
		b.bindJoin(s)
	}
	return nil
}

// watchTypes lets a continuous query note a mix of types in the rows that pass its conditions.
func (b *binder) watchTypes(s *Source) {
	isTypeColumn := func(u tables.Use) bool { return u.Path[0] == tables.TypeColumn }
	if slices.ContainsFunc(s.Uses, isTypeColumn) || s.Table.HidesTypes() {
		return
	}
	s.Types = new(tables.TypeMix)
}

// within binds an expression of a declaration, which sees only one source, and always has Gregor's dialect.
func (b *binder) within(s *Source, e *syntax.Expr) *expr.Expr {
	visible, aliases, postgres := b.visible, b.aliases, b.exprs.Postgres
	defer func() { b.visible, b.aliases, b.exprs.Postgres = visible, aliases, postgres }()
	b.visible, b.aliases, b.exprs.Postgres = []*Source{s}, nil, nil
	return b.exprs.Bind(e)
}

// eventTime returns the column of a table's watermark, or else _timestamp.
func (b *binder) eventTime(s *Source) *expr.Expr {
	if w := s.Table.Watermark; w != nil {
		return expr.RequireTimestamp(b.within(s, w.Column), "WATERMARK")
	}
	return expr.RequireTimestamp(b.column(s, []syntax.Name{{Text: tables.TimestampColumn}}, s.Syntax.Span), "the event time")
}

// DeclaredTime returns the column of a source's WATERMARK, and adds it. The statement must be bound.
func (s *Source) DeclaredTime() *expr.Expr {
	s.binder.enter()
	return s.binder.eventTime(s)
}

// Described is a column as DESCRIBE shows it.
type Described struct {
	Name, Type, Note string
}

// Describe returns a table, and its columns with their types.
func Describe(ctx context.Context, name syntax.Name, script *Script, catalog tables.Catalog) (t *tables.Table, all []Described, err error) {
	source := syntax.Source{Span: name.Span, Table: name}
	b := newBinder(ctx, &syntax.Select{Sources: []syntax.Source{source}}, script, catalog, time.Now(), nil)
	defer b.preferFailure(&err)
	defer syntax.Catch(&err)
	if err := b.addSource(ctx, source); err != nil {
		return nil, nil, err
	}
	s := b.From[0]
	for _, c := range s.Table.Columns {
		path, d := []string{c.Name}, Described{Name: c.Name, Type: c.Type.String()}
		isType := c.IsExtra && c.Name == tables.TypeColumn
		switch note := s.Table.Note(path); {
		case isType && s.Table.SchemaFormat == "": // it is always NULL
			continue
		case s.Table.IsMasked(path, c.Type):
			d.Type, d.Note = c.Type.Kind.String(), "masked"
		case isType && s.Table.SampledTypes() != "":
			d.Note = "several types: " + s.Table.SampledTypes()
		case c.Computed != nil:
			d.Type, d.Note = b.column(s, []syntax.Name{{Text: c.Name}}, name.Span).Type.String(), "computed"
		case slices.Contains(s.Table.PrimaryKey, c.Name):
			d.Note = "primary key"
		case c.IsExtra && !slices.ContainsFunc(s.Table.Star(), func(other tables.Column) bool { return other.Name == c.Name }):
			d.Note = "not in *"
		case c.IsDeclared:
			d.Note = "declared"
		default:
			d.Note = note.Untyped
		}
		all = append(all, d)
	}
	return s.Table, all, nil
}
