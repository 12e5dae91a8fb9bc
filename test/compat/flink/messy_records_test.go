//go:build integration

package flink

// The generator of the messy test's records.

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

const recordsPerTopic = 16

// encoder takes Avro's JSON, and returns the bytes with their schema's id.
type encoder func(json string) []byte

func (c *combination) input() string { return fmt.Sprint("in", c.number) }

func (c *combination) add(key, value []byte) {
	c.records = append(c.records, &kgo.Record{Topic: c.input(), Key: key, Value: value})
}

// misfits decides whether the next thing is one that may not fit.
func (c *combination) misfits(f format, oneIn int) bool {
	if !f.ignoresErrors && !c.mayStop || !c.oneIn(oneIn) {
		return false
	}
	c.mayStop = c.mayStop && f.ignoresErrors
	return true
}

func (c *combination) generateRecords() {
	s := c.source
	newKey, newValue := c.keyWriter(), c.valueWriter()
	if s.hasEvents() {
		c.generateEvents()
		return
	}
	for range recordsPerTopic {
		id := c.IntN(len(c.id.spellings))
		switch key := newKey(id); {
		case c.oneIn(8):
			c.add(key, nil)
		case s.value.name != formatRaw && c.misfits(s.value, 12):
			if stranger := pick(c.dice, strangers...); stranger != "{}" || !s.isUpsert { // Gregor stops at a primary key that is NULL
				c.add(key, []byte(stranger))
			}
		default:
			c.add(key, newValue(id))
		}
	}
}

var separator = regexp.MustCompile(`(\d)_(\d\d:)`)

func (f format) withTimes(json string) string {
	if f.isISO {
		return separator.ReplaceAllString(json, "${1}T$2")
	}
	return separator.ReplaceAllString(json, "$1 $2")
}

func (c *combination) keyWriter() func(id int) []byte {
	f, name := c.source.key, strings.TrimPrefix("id", c.source.keyPrefix)
	var encode encoder
	if f.isAvro() {
		encode = c.register(c.input()+"-key", fmt.Sprintf(`{"type":"record","name":"Key","fields":[{"name":%q,"type":%s},{"name":"more","type":"int"}]}`, name, c.id.avro))
	}
	return func(id int) []byte {
		spellings := c.id.spellings[id]
		switch {
		case f.name == "":
			return pick(c.dice, nil, []byte("any"))
		case !c.source.isUpsert && c.oneIn(10), f.name != formatRaw && c.oneIn(20):
			return nil
		case f.name == formatRaw:
			return rawBytes(c.id.sql, spellings[0])
		case f.isAvro():
			return encode(fmt.Sprintf(`{%q:%s,"more":%d}`, name, spellings[0], c.IntN(3)))
		case c.misfits(f, 20):
			return []byte(pick(c.dice, "plain", "7", `{"id":`))
		}
		return []byte(f.withTimes(fmt.Sprintf(pick(c.dice, `{%q:%s}`, `{ %q : %s }`, `{"more":1,%q:%s}`), name, pick(c.dice, spellings...))))
	}
}

// rawBytes takes a value as JSON.
func rawBytes(sql, text string) []byte {
	n, _ := strconv.ParseInt(text, 10, 64) // for the other types, it does not count
	switch sql {
	case "INT":
		return binary.BigEndian.AppendUint32(nil, uint32(n))
	case "BIGINT":
		return binary.BigEndian.AppendUint64(nil, uint64(n))
	case "DOUBLE":
		return binary.BigEndian.AppendUint64(nil, math.Float64bits(float64(n)/3))
	}
	_ = json.Unmarshal([]byte(text), &text) // other JSON stands for itself
	return []byte(text)
}

func (c *combination) valueWriter() func(id int) []byte {
	switch s := c.source; s.value.name {
	case formatRaw:
		return func(int) []byte {
			if c.misfits(s.value, 10) {
				return []byte(pick(c.dice, "", "abc", "1234", "12345678"))
			}
			return rawBytes(s.columns[0], pick(c.dice, c.types[0].fitting...))
		}
	case formatAvro:
		schema, newRow := c.avroRows()
		encode := c.register(c.input()+"-value", schema)
		return func(id int) []byte { return encode(newRow(id)) }
	}
	return func(id int) []byte {
		if !c.source.isUpsert && c.oneIn(8) {
			return []byte("[" + c.jsonRow(id, false) + ", " + c.jsonRow(id, false) + "]")
		}
		form := pick(c.dice, "%s", "%s", "%s", " %s\n", "%s and more", "[%s]")
		if form == "[%s]" && c.source.isUpsert && c.source.value.ignoresErrors { // Flink's parser could find a second row in it
			form = "%s"
		}
		return fmt.Appendf(nil, form, c.jsonRow(id, true))
	}
}

// jsonRow begins with the id, so that it keeps that whatever follows. With mayNest, a single value can be an object or an array.
func (c *combination) jsonRow(id int, mayNest bool) string {
	f := c.source.value
	var members []string
	for i, t := range c.types {
		name, json := fmt.Sprint("c", i), pick(c.dice, t.fitting...)
		switch isScalar := !strings.Contains(t.sql, "<"); {
		case c.oneIn(10) && (!f.failsOnMissing || c.misfits(f, 2)):
			name = pick(c.dice, "other", strings.ToUpper(name))
		case c.oneIn(10):
			json = "null"
		case isScalar && mayNest && c.misfits(f, 40):
			json = pick(c.dice, `{}`, `{"a":1}`, `[]`, `[1]`, `[1,2]`)
		case c.misfits(f, 5):
			json = pick(c.dice, t.misfitting...)
		}
		if f.failsOnMissing && strings.HasPrefix(t.sql, "ROW") && !c.misfits(f, 10) {
			json = t.fitting[1] // it has all fields
		}
		if c.source.hasEvents() && isMalformed(json) { // the next event would take back a row that was left out
			json = "null"
		}
		members = append(members, fmt.Sprintf("%q:%s", name, c.withoutLostDigits(t, json)))
	}
	c.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	if c.oneIn(10) {
		members = append(members, fmt.Sprintf(`"c0":%s`, c.withoutLostDigits(c.types[0], pick(c.dice, c.types[0].fitting...))))
	}
	members = slices.Insert(members, 0, `"id":`+pick(c.dice, c.id.spellings[id]...))
	return f.withTimes("{" + strings.Join(members, ",") + "}")
}

var coarseTime, microseconds = regexp.MustCompile(`TIMESTAMP\w*\([0-3]\)`), regexp.MustCompile(`(:\d\d\.\d{3})\d+`)

// withoutLostDigits leaves out the microseconds of a coarser time in rows that change. Whether Flink keeps them depends on its optimizer.
func (c *combination) withoutLostDigits(t fieldType, json string) string {
	if (c.source.isUpsert || c.source.hasEvents()) && coarseTime.MatchString(t.sql) {
		return microseconds.ReplaceAllString(json, "$1")
	}
	return json
}

// avroRows chooses the producer's schema, which can lack columns, or have other types for them.
func (c *combination) avroRows() (schema string, newRow func(id int) string) {
	fields, chosen := []string{`{"name":"id","type":` + c.id.avro + `}`, `{"name":"other","type":{"type":"array","items":"string"}}`}, map[int]avroField{}
	for i, t := range c.types {
		if c.oneIn(8) {
			continue
		}
		chosen[i] = pick(c.dice, t.avro[:len(t.avro)-1]...)
		if c.misfits(c.source.value, 4) {
			chosen[i] = t.avro[len(t.avro)-1]
		}
		fields = append(fields, fmt.Sprintf(`{"name":"c%d","type":%s}`, i, strings.ReplaceAll(chosen[i].schema, "NAME", fmt.Sprint("T", i))))
	}
	return `{"type":"record","name":"Value","fields":[` + strings.Join(fields, ",") + `]}`, func(id int) string {
		row := `{"other":["x"],"id":` + c.id.spellings[id][0]
		for i := range c.types {
			if f, isChosen := chosen[i]; isChosen {
				row += fmt.Sprintf(`,"c%d":%s`, i, pick(c.dice, f.values...))
			}
		}
		return row + "}"
	}
}

// generateEvents creates, updates and deletes rows. The records' keys are those of the rows, or shared by several, or missing.
func (c *combination) generateEvents() {
	f, rows := c.source.value, map[int]string{}
	newRow, encode := c.eventWriter()
	keying := pick(c.dice, "own", "own", "shared", "none")
	for range recordsPerTopic {
		id := c.IntN(len(c.id.spellings))
		before, after, op := rows[id], newRow(id), "u"
		if before == "" {
			before, op = "null", pick(c.dice, "c", "r")
		}
		rows[id] = after
		if op == "u" && c.oneIn(4) {
			after, op, rows[id] = "null", "d", ""
		}
		key := map[string][]byte{
			"own":    []byte(f.withTimes(`{"id":` + c.id.spellings[id][0] + `}`)),
			"shared": fmt.Appendf(nil, `{"customer":%d}`, id%2),
		}[keying]
		c.add(key, encode(before, after, op))
		if op == "d" && key != nil {
			c.add(key, nil)
		}
		if c.misfits(f, 12) {
			c.add(key, []byte(pick(c.dice, append(strangers, `{"before":null,"after":null,"op":"c"}`, `{"before":null,"after":{},"op":"x"}`)...)))
		}
	}
}

func (c *combination) eventWriter() (newRow func(id int) string, encode func(before, after, op string) []byte) {
	event := `{"before":%s,"after":%s,"source":{"ts_ms":1714550400000},"op":%q}`
	if !c.source.value.isAvro() {
		if c.oneIn(4) { // as Flink itself writes them
			event = `{"before":%s,"after":%s,"op":%q}`
		}
		if c.source.value.isWrapped {
			event = `{"schema":{"type":"struct","fields":[]},"payload":` + event + "}"
		}
		newRow = func(id int) string { return c.jsonRow(id, true) }
		return newRow, func(before, after, op string) []byte { return fmt.Appendf(nil, event, before, after, op) }
	}
	row, newRow := c.avroRows()
	encodeAvro := c.register(c.input()+"-value", `{"type":"record","name":"`+pick(c.dice, "Envelope", "record")+`","namespace":"db",
		"fields":[{"name":"before","type":["null",`+row+`]},
		{"name":"after","type":["null","Value"]},{"name":"op","type":"string"},
		{"name":"source","type":{"type":"record","name":"Source","fields":[{"name":"ts_ms","type":"long"}]}}]}`)
	inUnion := func(row string) string {
		if row == "null" {
			return row
		}
		return `{"db.Value":` + row + "}"
	}
	return newRow, func(before, after, op string) []byte {
		return encodeAvro(fmt.Sprintf(event, inUnion(before), inUnion(after), op))
	}
}
