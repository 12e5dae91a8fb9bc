package expr

// Only numbers convert implicitly. The exception is a constant beside a time: '2027-01-31' and CURRENT_DATE compare with any timestamp.

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/timetext"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

var (
	numbers    = []value.Kind{value.Bigint, value.Decimal, value.Double}
	timestamps = []value.Kind{value.TimestampLTZ, value.Timestamp, value.Date}
	times      = append(slices.Clone(timestamps), value.Time)
)

// Suggest says which of some names a misspelt one may be, or else lists them.
func Suggest(name string, names []string, what string) string {
	const most = 20
	if nearest := config.Nearest(name, names); nearest != "" {
		return "did you mean " + value.QuoteName(nearest) + "?"
	}
	if len(names) == 0 {
		return "no " + what + " are known"
	}
	var quoted []string
	for _, other := range names[:min(len(names), most)] {
		quoted = append(quoted, value.QuoteName(other))
	}
	if len(names) > most {
		quoted = append(quoted, "…")
	}
	return "the " + what + " are " + strings.Join(quoted, ", ")
}

func describe(e *Expr) string {
	if e.Type.Kind == value.Array {
		return e.brief() + " is an ARRAY"
	}
	return e.brief() + " is a " + e.Type.Kind.String()
}

// rejectUntyped fails for a column whose values have no single type. wanted is the kind that its use needs, or Null.
func rejectUntyped(e *Expr, wanted value.Kind) {
	if e.Type.Kind != value.JSON || e.Sample.Untyped == "" {
		return
	}
	likely := e.Sample.Likely
	if wanted.IsNumber() {
		likely = value.Decimal.String()
	} else if wanted != value.Null && wanted.IsScalar() {
		likely = wanted.String()
	}
	err := syntax.Errorf(e.At, "the type of %s is unknown, because %s", e.brief(), e.Sample.Untyped)
	if e.Sample.Guess != nil {
		err.Guess = e.Sample.Guess(wanted)
	}
	panic(err.Try("declare it before the query: "+e.Sample.Retype, likely))
}

// require checks that an expression is NULL or has one of some kinds. user is the operator, function or clause that needs that.
func require(e *Expr, user string, kinds ...value.Kind) *Expr {
	if e.Type.Kind == value.Null || slices.Contains(kinds, e.Type.Kind) {
		return e
	}
	rejectUntyped(e, kinds[0])
	wanted, to := "a "+kinds[0].String(), kinds[0]
	switch {
	case slices.Equal(kinds, numbers):
		wanted, to = "a number", value.Decimal
	case len(kinds) > 1 && to.IsTime():
		wanted = "a timestamp"
	case to == value.Array:
		wanted = "an ARRAY or a MAP"
	}
	panic(syntax.Errorf(e.At, "%s needs %s, but %s", user, wanted, describe(e)).Try("%s", conversion(e, to)).WithCode(syntax.DatatypeMismatch))
}

// RequireTimestamp checks that an expression can be a record's event time.
func RequireTimestamp(e *Expr, user string) *Expr {
	if e.Type.Kind.IsNumber() && e.Op == Column && e.Sample.LostType == "" {
		panic(syntax.Errorf(e.At, "%s needs a timestamp, but %s", user, describe(e)).
			Try("declare a column ts AS TO_TIMESTAMP_LTZ(%s, 3) with CREATE TEMPORARY TABLE; use 0 instead of 3 for seconds", e.brief()))
	}
	return require(e, user, value.TimestampLTZ, value.Timestamp)
}

// RequireCollection returns an ARRAY or a MAP, or panics.
func RequireCollection(e *Expr, user string) *Expr {
	if kind := e.Type.Kind; kind == value.Array || kind == value.Map {
		return e
	}
	err := syntax.Errorf(e.At, "%s needs an ARRAY or a MAP, but %s", user, describe(e))
	switch {
	case e.Sample.Retype == "":
		panic(err.Try("use a column with such a type"))
	case e.Type.Kind == value.Row:
		panic(err.Try("if the names of its fields are keys, start with %s", fmt.Sprintf(e.Sample.Retype, "MAP<STRING, STRING>")))
	}
	panic(err.Try("if it has arrays, start with %s", fmt.Sprintf(e.Sample.Retype, "ARRAY<STRING>")))
}

// conversion says how to get a kind from an expression.
func conversion(e *Expr, to value.Kind) string {
	from := e.Type.Kind
	switch {
	case e.Sample.Binary != "":
		return e.Sample.Binary
	case e.Sample.LostType != "" && (from.IsNumber() && to.IsTime() || !from.IsNumber() && (to.IsNumber() || from == value.Row)):
		return e.Sample.LostType
	case e.Op == Constant && from == value.String && (to.IsNumber() || to == value.Boolean):
		return "remove the quotes"
	case from.IsNumber() && to.IsTime():
		return fmt.Sprintf("write TO_TIMESTAMP_LTZ(%s, 3) for milliseconds, or with 0 for seconds", e.brief())
	case from.IsTime() && to.IsNumber():
		return fmt.Sprintf("for its seconds since 1970, write EXTRACT(EPOCH FROM %s)", e.brief())
	case to == value.Boolean && from != value.String:
		return "compare it with a value, or add IS NOT NULL"
	case from == value.Row:
		return "use one of its fields"
	case from == value.Array || from == value.Map:
		return "use one of its elements, as in a[1] or m['key']"
	case converter(e.Type, value.Of(to)) == nil:
		return "use another column"
	case e.Op == Column && e.Sample.Retype != "" && from.IsTime() && to == value.String:
		return "to read it as text, start with " + fmt.Sprintf(e.Sample.Retype, "STRING")
	}
	if from == value.String && slices.Contains(timestamps, to) {
		return fmt.Sprintf("write CAST(%s AS %s), or TO_TIMESTAMP(%[1]s, 'dd.MM.yyyy HH:mm') with the pattern of the text", e.brief(), to)
	}
	return fmt.Sprintf("write CAST(%s AS %s)", e.brief(), to)
}

// RequireScalar checks that an expression's values can be compared, sorted and grouped.
func RequireScalar(e *Expr, user string) *Expr {
	if !e.Type.Kind.IsScalar() {
		rejectUntyped(e, value.Null)
		panic(syntax.Errorf(e.At, "%s needs simple values, but %s", user, describe(e)).Try("%s", conversion(e, value.String)).
			WithCode(syntax.FeatureNotSupported))
	}
	return e
}

// Ordered is like RequireScalar, and also rejects text that looks like numbers or times.
func (b *Binder) Ordered(e *Expr, user string) *Expr {
	if e.Op == durationText {
		return e.Args[0]
	}
	b.noteOrder(e)
	b.rejectMisorderedText(e, user)
	return RequireScalar(e, user)
}

func (b *Binder) noteOrder(e *Expr) {
	if e.Op == Column {
		b.OrderedSlots = append(b.OrderedSlots, e.Slot)
	}
}

// Unify converts expressions to their common type, which it returns. The expressions are replaced in the slice.
func (b *Binder) Unify(user string, all []*Expr) value.Type {
	if b.Postgres != nil {
		return b.unifyAsPostgres(user, all)
	}
	if i := slices.IndexFunc(all, func(e *Expr) bool { return e.Type.Kind.IsTime() }); i >= 0 {
		for j, e := range all {
			all[j] = b.readAsTime(e, all[i])
		}
	}
	widest := all[0]
	common := widest.Type
	for _, e := range all[1:] {
		a, c := common.Kind, e.Type.Kind
		areTimestamps := slices.Contains(timestamps, a) && slices.Contains(timestamps, c)
		switch {
		case c == value.Null || e.Type.Equal(common):
		case a == value.Null:
			widest, common = e, e.Type
		case a.IsNumber() && c.IsNumber():
			common = widerNumber(common, e.Type)
		case areTimestamps && (e.Op == Constant || widest.Op == Constant):
			common = value.Of(max(a, c))
		default:
			wider, exists := commonType(common, e.Type)
			if !exists {
				panic(mismatch(user, widest, e))
			}
			common = wider
		}
	}
	common = withCommonDigits(common, all)
	for i, e := range all {
		differs := e.Type.Kind != common.Kind || isNested(common) && !e.Type.Equal(common)
		if differs && e.Type.Kind != value.Null {
			all[i] = b.cast("CAST", e, common, e.At)
		}
	}
	return common
}

func mismatch(user string, a, b *Expr) *syntax.Error {
	rejectUntyped(a, b.Type.Kind)
	rejectUntyped(b, a.Type.Kind)
	changed, to := b, a.Type.Kind
	isTextBesideNumber := a.Type.Kind == value.String && b.Type.Kind.IsNumber()
	if a.Op == Constant && b.Op != Constant && b.Type.Kind != value.String || isTextBesideNumber || !a.Type.Kind.IsScalar() {
		changed, to = a, b.Type.Kind
	}
	if a.Sample.Binary != "" {
		changed, to = a, b.Type.Kind
	} else if b.Sample.Binary != "" {
		changed, to = b, a.Type.Kind
	}
	if to.IsNumber() {
		to = value.Decimal
	}
	remedy := conversion(changed, to)
	isEquality := user == "=" || user == "<>" || user == "IN"
	if isEquality && changed.Type.Kind == value.String && to.IsNumber() && changed.Op != Constant && (a.Op == Constant || b.Op == Constant) {
		remedy += ", or put the number in single quotes to compare text"
	}
	return syntax.Errorf(changed.At, "%s needs one type, but %s and %s", user, describe(a), describe(b)).Try("%s", remedy)
}

// readAsTime reads a literal that stands beside a time. It leaves other expressions alone.
func (b *Binder) readAsTime(e, beside *Expr) *Expr {
	if e.Op != Constant || e.Value.Kind() != value.String {
		return e
	}
	v := parseTime(e.Value.Text(), beside.Type.Kind)
	if v.IsNull() {
		v = parseTime(respellTime(e.Value.Text()), beside.Type.Kind)
	}
	switch {
	case v.IsNull() && beside.Type.Kind == value.Time:
		panic(syntax.Errorf(e.At, "%s is no time of day", e.brief()).Try("write it as '14:30:00'"))
	case v.IsNull():
		panic(syntax.Errorf(e.At, "%s, but %s is no clear date", describe(beside), e.brief()).
			Try("write it as '2027-01-31' or '2027-01-31 14:30', or use NOW() - INTERVAL '7' DAY"))
	case v.Kind() == value.TimestampLTZ && beside.Type.Kind == value.Timestamp:
		panic(syntax.Errorf(e.At, "%s has no time zone, but %s has one", beside.brief(), e.brief()).Try("remove the offset"))
	}
	return newConstant(v, value.Of(v.Kind()), e.At)
}

// parseTime returns a value of the kind that the text has, or NULL.
func parseTime(text string, wanted value.Kind) value.Value {
	text = strings.TrimSpace(text)
	if wanted == value.Time {
		return value.ParseTimeOfDay(text)
	}
	if v := value.ParseISO(text); !v.IsNull() {
		return v
	}
	inUTC, err := timetext.ParseDate(text, time.UTC)
	if err != nil {
		return value.Value{}
	}
	elsewhere, _ := timetext.ParseDate(text, time.FixedZone("", 3600)) // the same text
	if hasOffset := inUTC.Equal(elsewhere); hasOffset {
		return value.NewTime(value.TimestampLTZ, inUTC)
	}
	return value.NewTime(value.Timestamp, inUTC)
}

var dateLike = regexp.MustCompile(`^\s*\d{1,4}[-/.]\d{1,2}([-/.]\d{1,4})?([ T].*)?$`)

// rejectTextOrder fails if text is ordered against a literal that looks like a number or a date. A cast states that it is meant.
func rejectTextOrder(text, literal *Expr) {
	if text.Type.Kind != value.String || text.Op == Constant || text.Op == "CAST" || literal.Value.Kind() != value.String {
		return
	}
	what, to := "a number", "DECIMAL"
	if _, err := value.ParseDecimal(strings.TrimSpace(literal.Value.Text())); err != nil {
		if what, to = "a date", "TIMESTAMP_LTZ"; !dateLike.MatchString(literal.Value.Text()) {
			return
		}
	}
	rewritten := literal.brief()
	if to == "DECIMAL" {
		rewritten = literal.Value.Text()
	}
	panic(syntax.Errorf(text.At, "%s is text, which is ordered letter by letter, but %s looks like %s", text.brief(), literal.brief(), what).
		Try("compare CAST(%s AS %s) with %s, or write CAST(%[1]s AS STRING) for the order of letters", text.brief(), to, rewritten))
}

// RequireCondition checks that an expression is a BOOLEAN.
func RequireCondition(e *Expr, clause string) *Expr { return require(e, clause, value.Boolean) }
