//go:build integration && linux

package costs

import (
	"bytes"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/parquet-go/parquet-go"
)

// answer checks the output for an input of so many records.
type answer func(output []byte, records int) error

func lines(output []byte) int { return bytes.Count(output, []byte("\n")) }

func lineEach(output []byte, records int) error { return expect(lines(output), records) }

func tenLines(output []byte, _ int) error { return expect(lines(output), 10) }

// objectEach fails for values that were printed without being decoded.
func objectEach(output []byte, records int) error {
	return expect(bytes.Count(output, []byte("}\n")), records)
}

func csvRowEach(output []byte, records int) error { return expect(lines(output)-1, records) }

func tenCSVRows(output []byte, _ int) error { return expect(lines(output)-1, 10) }

// csvCount takes a table whose first cell counts the records.
func csvCount(output []byte, records int) error {
	_, row, _ := strings.Cut(string(output), "\n")
	first, _, _ := strings.Cut(strings.TrimSpace(row), ",")
	count, err := strconv.Atoi(first)
	if err != nil {
		return err
	}
	return expect(count, records)
}

func parquetRowEach(output []byte, records int) error {
	file, err := parquet.OpenFile(bytes.NewReader(output), int64(len(output)))
	if err != nil {
		return err
	}
	return expect(int(file.NumRows()), records)
}

// tableInput has the rows that joins look up.
func (s *shapes) tableInput() input { return input{s.short, asJSON, true} }

// expand replaces the words in braces, and writes the inputs that they stand for.
func (s *site) expand(text string, in input, records int) string {
	for word, value := range map[string]func() string{
		"{broker}":     func() string { return s.node.Address },
		"{topic}":      func() string { return s.filledTopic(in, records) },
		"{file}":       func() string { return s.filledFile(in, records) },
		"{table}":      func() string { return s.filledTopic(s.tableInput(), records) },
		"{table-file}": func() string { return s.filledFile(s.tableInput(), records) },
	} {
		if strings.Contains(text, word) {
			text = strings.ReplaceAll(text, word, value())
		}
	}
	return s.names.Replace(text)
}

func (s *site) expandAll(line []string, in input, records int) (expanded []string) {
	for _, argument := range line {
		expanded = append(expanded, s.expand(argument, in, records))
	}
	return expanded
}

// reads times a command that prints results. The node's work does not count.
func reads(in input, check answer, line ...string) work {
	return func(s *site) turn {
		return func(records int) (cost, error) {
			output, seconds, err := s.run(s.expandAll(line, in, records)...)
			if err != nil {
				return cost{}, err
			}
			return cost{seconds: seconds, per: float64(records)}, check(output, records)
		}
	}
}

func oneOff(in input, check answer, query string, flags ...string) work {
	return reads(in, check, append([]string{"gregor", "sql", query, "-o", "csv"}, flags...)...)
}

func consumes(in input, check answer, flags ...string) work {
	return reads(in, check, append([]string{"gregor", "consume", "{topic}", "-e"}, flags...)...)
}

// kcatConsumes has a larger queue than the default, with which librdkafka pauses.
func kcatConsumes(in input, flags ...string) work {
	line := strings.Fields("kcat -C -b {broker} -t {topic} -e -q -X queued.min.messages=10000000 -X fetch.wait.max.ms=10")
	return reads(in, lineEach, append(line, flags...)...)
}

const duckDBScript = `
import duckdb, sys
duckdb.sql("SET enable_progress_bar = false")
duckdb.sql(f"COPY ({sys.argv[1]}) TO '/dev/stdout' (FORMAT {sys.argv[2]}, USE_TMP_FILE false)")
`

// duckDB runs a query on files that have the values of its topics.
func duckDB(in input, check answer, query, format string) work {
	query = strings.NewReplacer("{topic}", "'{file}'", "{table}", "'{table-file}'").Replace(query)
	return func(s *site) turn {
		python := os.Getenv("GREGOR_ENGINES")
		if python == "" {
			s.Fatal("DuckDB is not installed; use make bench-costs")
		}
		return reads(in, check, python, "-c", duckDBScript, query, format)(s)
	}
}

// payer says whose CPU time counts.
type payer int

const (
	commandAlone payer = iota
	commandAndNode
)

// writes times a command that produces a file's lines to the topic {output}, which has the schema of a format.
func writes(in input, to format, p payer, line ...string) work {
	return func(s *site) turn {
		output := s.createTopic(uniqueName("written"), input{shape: in.shape, format: to}).name
		line := slices.Clone(line)
		for i := range line {
			line[i] = strings.ReplaceAll(line[i], "{output}", output)
		}
		return s.adding(output, func(records int) (cost, error) {
			expanded := s.expandAll(line, in, records)
			var seconds float64
			c, err := s.inNode(records, func() (err error) {
				_, seconds, err = s.run(expanded...)
				return err
			})
			if p == commandAlone {
				c = cost{per: c.per}
			}
			c.seconds += seconds
			return c, err
		})
	}
}

func produces(in input, to format, flags ...string) work {
	return writes(in, to, commandAlone, append([]string{"gregor", "produce", "{output}", "--file", "{file}"}, flags...)...)
}

func kcatProduces(in input, p payer) work {
	return writes(in, in.format, p, strings.Fields("kcat -P -b {broker} -t {output} -l {file}")...)
}
