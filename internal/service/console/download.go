package console

import (
	"bufio"
	"cmp"
	"encoding/csv"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/follow"
)

// eachMatch calls visit for the matches in a selection, partition by partition. It skips the records of open and
// aborted transactions, because a downloaded copy of such a record would look committed.
func (c *call) eachMatch(s *selection, visit func(*browse.Record) error) error {
	for _, r := range s.ranges {
		err := c.scanMatches(s, r, func(r *browse.Record) error {
			if r.Transaction != "" {
				return nil
			}
			return visit(r)
		})
		if err != nil {
			return err
		}
	}
	return s.filter.Refusal()
}

// scanMatches calls visit for all matches in one range.
func (c *call) scanMatches(s *selection, r admin.Range, visit func(*browse.Record) error) error {
	s.source.Gap = func(e follow.Event) error { return c.gapInCopy(e, r, s.onGap) }
	return s.source.Scan(c.ctx, r.Partition, r.From, r.To, func(r *browse.Record) error {
		if matches, err := s.filter.Match(c.ctx, r); !matches {
			return err
		}
		return visit(r)
	})
}

func (c *call) download() error {
	s, err := c.selectByQuery()
	if err != nil {
		return err
	}
	p, err := c.presenter(detailBytes)
	format := cmp.Or(c.parameter("format"), "ndjson")
	if format != "ndjson" && format != "csv" {
		err = invalid("format", "invalid format %q: use ndjson or csv", format)
	}
	if err = cmp.Or(err, c.enter(c.searches, nil)); err == nil {
		err = c.open(s)
	}
	if err != nil {
		return err
	}
	p.topic = "" // downloads do not include interpretations of binary values (see interpret)
	c.attach(s.name + "." + format)
	to := &stream{call: c, mediaType: ndjson}
	if format == "csv" {
		to.mediaType = "text/csv; charset=utf-8"
		err = c.downloadCSV(to, s, p)
	} else {
		err = c.downloadLines(to, s)
	}
	if isFilterError(err) && !to.began {
		c.w.Header().Del("Content-Disposition")
		return err
	}
	if err != nil {
		panic(http.ErrAbortHandler) // closes the connection, so that a partial file does not look complete
	}
	return nil
}

// warnOfFilter sends a filter's warnings, for which a file has no place, as headers, or as trailers if it is too late.
func (c *call) warnOfFilter(to *stream, filter *browse.Filter) {
	name := "Gregor-Warning"
	if to.began {
		name = http.TrailerPrefix + name
	}
	for _, warning := range filter.Warnings() {
		c.w.Header().Add(name, strings.Join(strings.FieldsFunc(warning, unicode.IsControl), " "))
	}
}

func isFilterError(err error) bool { return errors.As(err, new(*browse.FilterError)) }

// downloadLines writes the records in the format that "gregor produce --json" reads. That command needs the original
// bytes, so keys and values are not decoded.
func (c *call) downloadLines(to *stream, s *selection) error {
	out := bufio.NewWriterSize(to, 64<<10)
	var decoder browse.Decoder
	var line []byte
	err := c.eachMatch(s, func(r *browse.Record) error {
		k, err := r.Kafka(s.name)
		if err == nil {
			line, err = decoder.AppendJSON(c.ctx, line[:0], k)
		}
		if err == nil {
			_, err = out.Write(line)
		}
		return err
	})
	c.warnOfFilter(to, s.filter)
	return cmp.Or(err, out.Flush())
}

func (c *call) downloadCSV(to *stream, s *selection, p *presenter) error {
	buffer := bufio.NewWriterSize(to, 64<<10)
	out := csv.NewWriter(buffer)
	// Without the byte order mark, Excel does not read the file as UTF-8. Errors are checked below.
	_, _ = buffer.WriteString("\ufeff")
	_ = out.Write(slices.Concat([]string{"time", "partition", "offset", "key", "value"}, p.columns, []string{"key_format", "value_format"}))
	err := c.eachMatch(s, func(r *browse.Record) error {
		shown, err := p.record(r)
		if err != nil {
			return err
		}
		row := []string{browse.TimeText(r.Timestamp), strconv.Itoa(int(r.Partition)), strconv.FormatInt(r.Offset, 10),
			cell(cmp.Or(shown.Key, &Content{}).Text), cell(cmp.Or(shown.Value, &Content{}).Text)}
		for _, name := range p.columns {
			text := shown.Columns[name]
			_ = json.Unmarshal([]byte(text), &text) // unquotes a string, and leaves other values unchanged
			row = append(row, cell(text))
		}
		return out.Write(append(row, formatCell(shown.Key), formatCell(shown.Value)))
	})
	if isFilterError(err) {
		return err // the header alone must not begin the response
	}
	c.warnOfFilter(to, s.filter)
	out.Flush()
	return cmp.Or(err, out.Error())
}

// formatCell says how the cell of a key or value is written. It is empty if the key or value is null.
func formatCell(c *Content) string {
	switch {
	case c == nil:
		return ""
	case c.Truncated:
		return c.Format + " (truncated)"
	}
	return c.Format
}

// cell escapes text that a spreadsheet would otherwise evaluate as a formula (CSV injection). Only a number in decimal
// notation may begin with a sign: ParseFloat also accepts -Inf and hexadecimal numbers, but spreadsheets do not.
func cell(text string) string {
	if strings.IndexAny(text, "=+-@\t\r") != 0 {
		return text
	} else if _, err := strconv.ParseFloat(text, 64); err == nil && strings.Trim(text, "+-.eE0123456789") == "" {
		return text
	}
	return "'" + text
}
