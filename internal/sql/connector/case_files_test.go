package connector_test

// A file named *.cases, in any package of SQL, has cases: a few records, statements, and what these must give. A line that is not
// indented begins a step, and the indented lines after it are its body. Lines that begin with # are comments.
//
//	case NAME                      begins a case, which has a broker, a registry and a worker of its own
//	topic NAME [partitions=N] [CONFIG=VALUE]…
//	schema NAME FORMAT [subject=S] registers its body as avro, protobuf or json, by default under a subject of its own
//	types NAME                     each line is a field of a row, as in JsonConverter's schemas
//	write TOPIC [OPTION=VALUE]…    writes a record for each line: VALUE, or KEY => VALUE, or KEY => for a tombstone
//	trim TOPIC before=N [partition=N]
//	delete TOPIC
//	grow TOPIC partitions=N
//	commit GROUP TOPIC offset=N    of its first partition
//	query [MODE]…                  a script that ends with a SELECT, by default for the modes one-off and continuous
//	script                         any statements, which run once, and may replace queries
//	columns                        the option sql.tables, as plan version 1 had it, for the stored queries that follow
//	stored [format=avro]           stores a script's one query as 0.8 did, with plan version 1, under the name of its output
//	stored NAME version=2          creates it with plan version 2, as an export of 0.9 does
//	await QUERY                    waits until a continuous query has committed all its input
//	restart QUERY                  restarts its task
//	status QUERY                   like "await", but is followed by the warnings or the error that the query must have
//	state QUERY STATE              like "status", but waits only until its task has a state, such as PAUSED
//	records TOPIC [key=F] [value=F]  the committed records that a topic must have, in any order, as "write" takes them
//	table TOPIC [key=F] [value=F]  like "records", for the latest record of each key; a commit can come between any two updates
//
// The options of "write" are partition, time (in ms; by default each record is a second later), copies (of each line), key and value.
// The last two are formats: text, empty, hex, int, long or double as Kafka's serializers write them, or the name of a schema, for JSON.
// The option types names a step "types", and adds the header that a source writes for plain JSON. The values must then have all fields in
// order: those of a row, or before, after and op. The option header adds an empty header with that name.
// In "records", the format "schema" decodes any registered schema. In "table", tombstones=skip leaves out the deleted rows.
//
// In the mode continuous, the SELECT starts at once as a query. In version-1 and version-2, it is stored as by the step "stored". Further
// records may be written before the steps that say what the query or script must give. Each of these can name the only mode for
// which it holds, and then replaces the general one:
//
//	rows [MODE]                    as JSON, in any order; of an updating output, only the latest row of each key
//	warning [MODE]                 each line must be part of a warning, and each warning must have a line
//	notice [MODE]                  each line must be part of a notice that a script has printed, or of a note on a result or in a status
//	error [MODE]                   each line must be part of the error

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/service/schema"
)

type sqlCase struct {
	name  string
	steps []step
}

type step struct {
	verb    string
	words   []string
	options map[string]string
	body    []string
	line    int
}

func readCases(file string) (all []sqlCase, err error) {
	text, err := os.ReadFile(file)
	for i, line := range strings.Split(string(text), "\n") {
		content := strings.TrimSpace(line)
		switch isBody := !strings.HasPrefix(line, content); {
		case content == "" || strings.HasPrefix(line, "#"):
		case strings.HasPrefix(line, "case "):
			all = append(all, sqlCase{name: strings.TrimPrefix(content, "case ")})
		case len(all) == 0 || isBody && len(all[len(all)-1].steps) == 0:
			return nil, fmt.Errorf("%s:%d: the line belongs to no case or step", file, i+1)
		case isBody:
			steps := all[len(all)-1].steps
			steps[len(steps)-1].body = append(steps[len(steps)-1].body, content)
		default:
			all[len(all)-1].steps = append(all[len(all)-1].steps, parseStep(content, i+1))
		}
	}
	return all, err
}

func parseStep(text string, line int) step {
	words := strings.Fields(text)
	s := step{verb: words[0], options: map[string]string{}, line: line}
	for _, word := range words[1:] {
		if key, value, isOption := strings.Cut(word, "="); isOption {
			s.options[key] = value
		} else {
			s.words = append(s.words, word)
		}
	}
	return s
}

func (s step) text() string { return strings.Join(s.body, "\n") }

func (s step) isExpectation() bool {
	return slices.Contains([]string{"rows", "warning", "notice", "error"}, s.verb)
}

// registered is a schema of a case.
type registered struct {
	*schema.Schema
	id int
}

// encode returns the bytes of a key or value in a format.
func (r *caseRun) encode(format, text string) ([]byte, error) {
	switch format {
	case "", "text":
		return []byte(text), nil
	case "empty":
		return []byte{}, nil
	case "hex":
		return hex.DecodeString(text)
	case "int":
		n, err := strconv.ParseInt(text, 10, 32)
		return binary.BigEndian.AppendUint32(nil, uint32(n)), err
	case "long":
		n, err := strconv.ParseInt(text, 10, 64)
		return binary.BigEndian.AppendUint64(nil, uint64(n)), err
	case "double":
		n, err := strconv.ParseFloat(text, 64)
		return binary.BigEndian.AppendUint64(nil, math.Float64bits(n)), err
	}
	s, isKnown := r.schemas[format]
	if !isKnown {
		return nil, fmt.Errorf("unknown format %s", format)
	}
	data, err := s.Encode([]byte(text), schema.Readable)
	return append(schema.AppendID(nil, s.id), data...), err
}

// decode returns the text of a key or value. With a schema's name as the format, the data must have exactly that schema.
func (r *caseRun) decode(format string, data []byte) string {
	const idEnd = 5
	switch hasID := len(data) >= idEnd && data[0] == 0; {
	case data == nil || format == "" || format == "text":
		return string(data)
	case format == "int" && len(data) == 4:
		return fmt.Sprint(int32(binary.BigEndian.Uint32(data)))
	case format == "long" && len(data) == 8:
		return fmt.Sprint(int64(binary.BigEndian.Uint64(data)))
	case format == "double" && len(data) == 8:
		return fmt.Sprint(math.Float64frombits(binary.BigEndian.Uint64(data)))
	case hasID && (format == "schema" || r.schemas[format].id == int(binary.BigEndian.Uint32(data[1:]))):
		s, err := r.schema(r.Context(), schema.Identity{ID: int(binary.BigEndian.Uint32(data[1:]))})
		r.must(err)
		text, err := s.Decode(data[idEnd:], schema.Readable)
		r.must(err)
		return string(text)
	}
	return hex.EncodeToString(data)
}
