//go:build integration

package sql

import (
	"context"
	"fmt"
	"math/big"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/sql"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// result has a line for each row, which is the same for equal rows of both systems.
type result struct {
	kinds []value.Kind
	lines []string
}

func (r *result) Begin(columns []value.Field, _ *time.Location) error {
	for _, c := range columns {
		r.kinds = append(r.kinds, c.Type.Kind)
	}
	return nil
}

func (r *result) Row(row []value.Value) error {
	cells := make([]any, len(row))
	for i, v := range row {
		switch kind := v.Kind(); {
		case v.IsNull():
		case kind != r.kinds[i]:
			return fmt.Errorf("the column %d is a %s, but has a %s", i, r.kinds[i], kind)
		case kind.IsTime():
			cells[i] = strconv.FormatInt(v.Time().UnixMicro(), 10)
		default:
			cells[i] = string(value.AppendText(nil, v, value.Of(kind), time.UTC))
		}
	}
	r.add(cells)
	return nil
}

func (r *result) Flush() error { return nil }

// add takes cells that are text or nil.
func (r *result) add(cells []any) {
	line := make([]string, len(cells))
	for i, cell := range cells {
		text, hasValue := cell.(string)
		if exact, ok := new(big.Rat).SetString(text); ok && r.kinds[i] == value.Decimal {
			text = exact.FloatString(20)
		} else if f, err := strconv.ParseFloat(text, 64); err == nil && r.kinds[i] == value.Double {
			text = fmt.Sprint(f + 0) // without the sign of a zero
		}
		if line[i] = "NULL"; hasValue {
			line[i] = strconv.Quote(text)
		}
	}
	r.lines = append(r.lines, strings.Join(line, " "))
}

func askGregor(ctx context.Context, session *sql.Session, script string) (*result, error) {
	statements, err := syntax.Parse(script)
	r := &result{}
	for i := 0; i < len(statements) && err == nil; i++ {
		err = session.Run(ctx, statements[i], r)
	}
	return r, err
}

func askDuckDB(duck *duckDB, q query) (*result, error) {
	r := &result{}
	var cells []string
	for i, c := range q.columns {
		format := "c%d::VARCHAR"
		if r.kinds = append(r.kinds, c.kind); c.kind.IsTime() {
			format = "epoch_us(c%d)::VARCHAR"
		} else if c.kind == value.Bytes {
			format = "base64(c%d)"
		}
		cells = append(cells, fmt.Sprintf(format, i))
	}
	rows, err := duck.ask(fmt.Sprintf("SET TimeZone = '%s'; SELECT %s FROM (%s)", q.zone, strings.Join(cells, ", "), q.duck))
	for _, row := range rows {
		r.add(row)
	}
	return r, err
}
