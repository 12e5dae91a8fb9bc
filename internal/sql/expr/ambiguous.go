package expr

// Some spellings have one meaning in Flink, and another in PostgreSQL. Where the two agree on most values, Gregor has Flink's. Where they
// differ on nearly all, it rejects the spelling, unless the statement reads one of Flink's tables.

import (
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// rejectAmbiguous returns if the spelling has Flink's meaning.
func (b *Binder) rejectAmbiguous(mistake *syntax.Error) {
	if !b.IsFlink && b.Version.Has(planversion.Unambiguous) {
		panic(mistake)
	}
}

// writtenExtract is EXTRACT as a statement has it, whereas other functions also bind to extract.
func writtenExtract(b *Binder, e Expr) *Expr {
	if e.Detail == "DOW" {
		b.rejectAmbiguous(syntax.Errorf(e.At, "EXTRACT(DOW …) is ambiguous, because Sunday is 1 in Flink, and 0 in PostgreSQL").
			Try("write DAYOFWEEK(%s) to count from 1, or DATE_PART('dow', %[1]s) to count from 0", e.Args[0].brief()))
	}
	return extract(b, e)
}

// rejectMisorderedText fails for text whose sampled values stand for something with another order.
func (b *Binder) rejectMisorderedText(e *Expr, user string) {
	switch {
	case e.Type.Kind != value.String || b.Postgres != nil || !b.Version.Has(planversion.Unambiguous):
	case e.Sample.LostType != "":
		panic(syntax.Errorf(e.At, "%s would order %s by letters", user, e.brief()).
			Try("%s; for the order of letters, write CAST(%s AS STRING)", e.Sample.LostType, e.brief()))
	case e.Sample.IsNumerals:
		panic(syntax.Errorf(e.At, "%s is text, so %s would put '9' after '10'", e.brief(), user).
			Try("write CAST(%s AS DECIMAL) for the order of numbers, or CAST(%[1]s AS STRING) for that of letters", e.brief()))
	case e.Sample.HasTimes:
		panic(syntax.Errorf(e.At, "%s is text, because not all its values are times of one form, so %s would order it by letters",
			e.brief(), user).
			Try("write TRY_CAST(%s AS TIMESTAMP_LTZ) for the order of times, or CAST(%[1]s AS STRING) for that of letters", e.brief()))
	}
}
