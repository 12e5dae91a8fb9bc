package records

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/app/csvfile"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// csvOptions holds --csv and the flags that belong to it.
type csvOptions struct {
	on, noSchema                           bool
	keyColumns                             []string
	separator, encoding, decimalMark, zone string
	file                                   csvfile.Options
	notation                               csvfile.Notation
}

const csvHelp = `With --csv, each row of a table becomes a JSON object whose values are text. If the subject TOPIC-value exists, or with
--value-schema, the row is encoded with that schema instead, and its cells get their fields' types. The command finds the
separator, skips empty rows and a title, and stops at anything that has two readings. It checks files to their end before
it writes; from a pipe, it writes the rows before a bad one.`

var csvFlags = []string{"key-column", "separator", "encoding", "header-line", "columns", "decimal-mark", "date-order", "time-zone", "no-schema"}

func (o *csvOptions) flags(c *cobra.Command) {
	f := c.Flags()
	f.BoolVar(&o.on, "csv", false, "the input is a table with a header")
	f.StringArrayVar(&o.keyColumns, "key-column", nil, "CSV: the `COLUMN` with the key; can be repeated")
	f.StringVar(&o.separator, "separator", "", "CSV: the `CHARACTER` between cells; \\t is a tab")
	f.StringVar(&o.encoding, "encoding", "", "CSV: the `NAME` of an encoding other than Unicode, such as windows-1252")
	f.IntVar(&o.file.HeaderLine, "header-line", 0, "CSV: the `NUMBER` of the line with the header")
	f.StringSliceVar(&o.file.Columns, "columns", nil, "CSV: `NAMES` for a file without a header, or in place of --header-line; - skips a column")
	f.StringVar(&o.decimalMark, "decimal-mark", "", "CSV: the `MARK` before a fraction: . or ,")
	f.StringVar(&o.notation.DateOrder, "date-order", "", "CSV: the `ORDER` in dates such as 01/02/2024: dmy or mdy")
	f.StringVar(&o.zone, "time-zone", "", "CSV: the `ZONE` of times that have none, such as UTC or Europe/Paris")
	f.BoolVar(&o.noSchema, "no-schema", false, "CSV: write JSON even if the topic has a schema")
	command.CompleteValues(c, "date-order", "dmy", "mdy")
}

// checkCSV validates the flags of --csv.
func (o *produceOptions) checkCSV(cmd *cobra.Command) (err error) {
	c := &o.csv
	for _, name := range csvFlags {
		if !c.on && cmd.Flags().Changed(name) {
			return fmt.Errorf("--%s needs --csv", name)
		}
	}
	separator, err := unescape(c.separator)
	switch order := c.notation.DateOrder; {
	case !c.on:
		return nil
	case err != nil || len(separator) > 1 || strings.ContainsAny(string(separator), "\"\r\n\x00") || len(separator) == 1 && separator[0] > '~':
		return fmt.Errorf("invalid --separator %q: use one ASCII character, such as ';' or '\\t'", c.separator)
	case c.decimalMark != "" && c.decimalMark != "." && c.decimalMark != ",":
		return fmt.Errorf("invalid --decimal-mark %q: use . or ,", c.decimalMark)
	case order != "" && order != "dmy" && order != "mdy":
		return fmt.Errorf("invalid --date-order %q: use dmy or mdy", order)
	case cmd.Flags().Changed("header-line") && c.file.HeaderLine < 1:
		return fmt.Errorf("--header-line must be at least 1 (got %d)", c.file.HeaderLine)
	case cmd.Flags().Changed("columns") && len(c.file.Columns) == 0:
		return errors.New("--columns needs names, such as id,name")
	case o.keyGiven && len(c.keyColumns) > 0:
		return errors.New("use either --key or --key-column")
	case o.tombstones:
		return errors.New("--tombstones does not apply to --csv")
	case c.noSchema && o.keySchema+o.valueSchema != "":
		return errors.New("use either --no-schema or a schema")
	}
	c.file.Totals = o.lenient
	if len(separator) == 1 {
		c.file.Separator = separator[0]
	}
	if c.decimalMark != "" {
		c.notation.DecimalMark = c.decimalMark[0]
	}
	if o.nullGiven {
		c.notation.Null, o.nullGiven = &o.null, false // it applies to cells, not to whole keys and values
	}
	if c.zone != "" {
		if c.notation.Zone, err = time.LoadLocation(c.zone); err != nil {
			return fmt.Errorf("invalid --time-zone %q: use UTC, or a name such as Europe/Paris", c.zone)
		}
	}
	if c.encoding != "" {
		c.file.Encoding, err = csvfile.Encoding(c.encoding)
	}
	return err
}

// runCSV writes the rows of the input. If the input can be read twice, it first converts all rows without writing them.
func (p *production) runCSV(ctx context.Context, in *produceInput) error {
	if p.o.conditional { // it holds all records anyway
		return p.appendAll(ctx, p.newCSVSource(in.parts, p.notices))
	}
	if len(in.again) == len(in.parts) {
		err := p.each(ctx, p.newCSVSource(in.again, io.Discard), func(*kgo.Record) error { return nil })
		if ctx.Err() != nil {
			return errors.New("interrupted; nothing was written")
		} else if err != nil {
			return fmt.Errorf("%w; nothing was written", err)
		}
	}
	return p.run(ctx, p.newCSVSource(in.parts, p.notices))
}

// csvSource makes a record from each row of each file. Each file has its own header.
type csvSource struct {
	*production
	parts   []io.Reader
	opened  int // how many parts
	notices io.Writer

	hasNotedEmpty bool

	table      *csvfile.Reader // nil between parts
	units      csvfile.UnitFinder
	keyColumns []int
	key, value *csvfile.Encoder // key is nil if the key is the text of one cell
	line       int              // of the current row
}

func (p *production) newCSVSource(parts []io.Reader, notices io.Writer) *csvSource {
	return &csvSource{production: p, parts: parts, notices: notices}
}

func (s *csvSource) next(r *kgo.Record) error {
	for {
		if s.table == nil && s.opened == len(s.parts) {
			return io.EOF
		} else if s.table == nil {
			if err := s.open(); err != nil {
				return fmt.Errorf("%s%w", s.file(), err)
			}
		}
		row, err := s.table.Next()
		if err == io.EOF {
			s.table = nil
			continue
		} else if err != nil {
			return fmt.Errorf("%s%w", s.file(), err)
		}
		s.line = row.Line
		if units, found := s.units.Add(row); found {
			fmt.Fprintf(s.notices, "gregor: %sline %d looks like a row of units, %.60q, but becomes a record; if it is not data, remove it\n",
				s.file(), units.Line, strings.Join(units.Cells, string(s.table.Separator)))
		}
		s.noteEmptyCell(row)
		if err := s.fill(r, row); err != nil {
			return fmt.Errorf("%s: %w", s.place(), err)
		}
		return nil
	}
}

// noteEmptyCell says once that empty cells become empty text, which a query does not take for NULL.
func (s *csvSource) noteEmptyCell(row csvfile.Row) {
	if s.hasNotedEmpty || s.o.csv.notation.Null != nil || s.values != nil {
		return
	}
	for column := range row.Cells {
		if (csvfile.Notation{Null: new("")}).IsNull(row, column) {
			s.hasNotedEmpty = true
			fmt.Fprintf(s.notices, "gregor: %s has an empty cell, which becomes empty text; to send null for such cells, add --null-value ''\n", s.place())
			return
		}
	}
}

// file returns the prefix of messages about the current file.
func (s *csvSource) file() string {
	if len(s.o.files) == 0 {
		return ""
	}
	return s.o.files[s.opened-1] + ": "
}

func (s *csvSource) place() string { return fmt.Sprintf("%sline %d", s.file(), s.line) }

func (s *csvSource) open() (err error) {
	o := s.o.csv
	o.file.MaxBytes = s.rules.MaxBytes
	s.opened++
	if s.table, err = csvfile.Open(s.parts[s.opened-1], o.file); err != nil {
		return err
	}
	if s.table.Title != "" {
		fmt.Fprintf(s.notices, "gregor: %sthe header is on line %d; skipping the title %.60q\n", s.file(), s.table.HeaderLine, s.table.Title)
	}
	s.units = csvfile.UnitFinder{Notation: o.notation}
	s.keyColumns = nil
	for _, name := range o.keyColumns {
		column, err := s.table.Find(name)
		if err != nil {
			return fmt.Errorf("--key-column: %w", err)
		}
		s.keyColumns = append(s.keyColumns, column)
	}
	if len(s.keyColumns) > 1 || len(s.keyColumns) == 1 && s.keys != nil {
		if s.key, err = s.table.KeyEncoder(s.keyColumns, s.keys.shape(), o.notation); err != nil {
			return err
		}
	}
	s.value, err = s.table.ValueEncoder(s.keyColumns, s.values.shape(), o.notation)
	if err == nil && s.headerIsGuess() {
		fmt.Fprintf(s.notices, "gregor: %staking the columns %.40q from line %d; if that line is data, name them with --columns\n",
			s.file(), s.table.Columns, s.table.HeaderLine)
	}
	return err
}

// headerIsGuess reports whether neither a flag nor a schema confirms that the header is no row of data.
func (s *csvSource) headerIsGuess() bool {
	o, shape := s.o.csv, s.values.shape()
	return o.file.HeaderLine == 0 && o.file.Columns == nil && len(o.keyColumns) == 0 && (shape == nil || shape.Open)
}

func (e *schemaEncoder) shape() *schema.Shape {
	if e == nil {
		return nil
	}
	return new(e.schema.Shape())
}

func (s *csvSource) fill(r *kgo.Record, row csvfile.Row) (err error) {
	r.Partition = -1
	for _, column := range s.keyColumns {
		cell := row.Cells[column]
		if strings.TrimSpace(cell) == "" || s.o.csv.notation.IsNull(row, column) {
			return fmt.Errorf("the key column %q has no value", s.table.Columns[column])
		}
		r.Key = []byte(cell)
	}
	if s.key != nil {
		if r.Key, err = s.key.Encode(row); err != nil {
			return err
		}
	}
	r.Value, err = s.value.Encode(row)
	return err
}

// batchOverhead is at least what a batch with one record takes beside its key, value and headers.
const batchOverhead = 100

// checkSize fails for a row that has grown too large as a record. The client would refuse it only after later rows.
func (s *csvSource) checkSize(r *kgo.Record) error {
	size := batchOverhead + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += minRecordBytes + len(h.Key) + len(h.Value)
	}
	if size > s.rules.MaxBytes {
		return fmt.Errorf("%s: the record is longer than the topic's max.message.bytes, %d", s.place(), s.rules.MaxBytes)
	}
	return nil
}

// outcome says what a run has written that has stopped at a bad row.
func (s *csvSource) outcome() string {
	n := s.acknowledged.Load()
	if n == 0 {
		return "nothing was written"
	}
	return fmt.Sprintf("wrote all earlier rows (%s) and nothing else", command.Plural(n, "record"))
}
