package flink

// Flink has two converters of JSON. The format json takes one token after another, unless 'decode.json-parser.enabled' is false.
// The other converter, which debezium-json always uses, first parses a tree.
//
// The first one does not skip an object or an array that stands for a single value. It takes the tokens within for further fields, so the
// row can lose the fields after them. Reading the same tokens gives the same row. A guarded reader skips them, because they may be masked.

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// errMalformed ends a record. Other errors can make just one value NULL.
var errMalformed = errors.New("malformed JSON")

func (r *Reader) readJSON(data []byte) error {
	if len(data) == 0 && (!r.readsTree || r.Format == debeziumJSON) {
		return nil
	}
	err := errMalformed
	if r.at = 0; r.split(data) || !r.readsTree {
		err = r.readRoot()
	}
	if r.Rows() > maxRows {
		return &Misfit{Problem: fmt.Sprintf("%s has more than %d rows", r.subject(), maxRows)}
	}
	if err == nil || r.IgnoresErrors {
		return nil
	}
	misfit, isMisfit := errors.AsType[*Misfit](err)
	if !isMisfit {
		misfit = &Misfit{Problem: r.subject() + " is no valid JSON"}
	}
	if misfit.Remedy == "" && !r.FailsOnMissing {
		misfit.Remedy = fmt.Sprintf("to leave out what does not fit, add '%s' = 'true'", r.optionName(ignoreOption))
	}
	return misfit
}

func (r *Reader) readRoot() error {
	if r.token().kind != '[' {
		return r.readRow()
	}
	if r.Format == debeziumJSON {
		return r.readEvents()
	}
	for r.advance().kind != ']' && r.Rows() <= maxRows {
		if err := r.readRow(); err != nil {
			return err
		}
	}
	return nil
}

// readEvents takes an array of change events, of which Flink accepts only one.
func (r *Reader) readEvents() error {
	if first := r.advance(); first.kind == ']' || r.tokens[first.last+1].kind != ']' {
		return &Misfit{Problem: "the value is an array, and no change event"}
	}
	return r.readRow()
}

func (r *Reader) readRow() (err error) {
	start, first := len(r.out), r.at
	if r.Format == debeziumJSON {
		err = r.readEvent()
	} else {
		err = r.convert(r.row)
	}
	if err == nil && r.out[start] != 'n' {
		r.endRow()
		return nil
	}
	r.out = r.out[:start]
	if r.readsTree {
		return err
	}
	r.endsInNull = first > 0 || r.tokens[0].kind == '{'
	if err == nil {
		return r.misfitIn(r.row, "null")
	}
	return err
}

// readEvent leaves it to its caller whether an event needs the row before it.
func (r *Reader) readEvent() error {
	event := r.at
	if r.IncludesSchema {
		event = r.member(event, "payload")
	}
	if event < 0 || r.member(event, "op") < 0 {
		return r.noEvent(event)
	}
	op, after := string(r.textOf(r.tokens[r.member(event, "op")])), r.member(event, "after")
	switch hasRow := after >= 0 && r.tokens[after].kind == '{'; {
	case op == "d", op == "t" && !r.IgnoresErrors: // a truncation has a better error later
	case op != "c" && op != "r" && op != "u":
		return &Misfit{Problem: "the change event has an unknown op"}
	case !hasRow:
		return &Misfit{Problem: "the change event has no object in its field after"}
	}
	r.write(`{"op":"` + op + `"`)
	for _, name := range [...]string{"before", "after"} {
		r.writeName(name)
		if r.at = r.member(event, name); r.at < 0 {
			r.write("null")
		} else if err := r.convert(r.row); err != nil {
			return err
		}
	}
	r.writeName("source")
	if r.at = r.member(event, "source"); r.at < 0 || r.copyJSON() != nil {
		r.write("null")
	}
	r.write("}")
	return nil
}

// noEvent takes the index of the object that lacks an op, or -1.
func (r *Reader) noEvent(at int) error {
	misfit := &Misfit{Problem: "the value is no change event"}
	if at < 0 && r.member(r.at, "op") >= 0 || at == r.at && r.member(at, "payload") >= 0 {
		misfit.Remedy = fmt.Sprintf("if the values are all like it, set '%s' = '%t'", r.optionName(schemaOption), !r.IncludesSchema)
	}
	return misfit
}

func (r *Reader) token() token { return r.tokens[r.at] }

func (r *Reader) advance() token {
	r.at = min(r.at+1, len(r.tokens)-1)
	return r.token()
}

// convert writes the value at the current token, and stays at the last token that it has read.
func (r *Reader) convert(c *column) (err error) {
	start, t := len(r.out), r.token()
	switch {
	case t.kind == brokenToken:
		return errMalformed
	case t.kind == 'n':
		r.write("null")
	case r.Format == debeziumJSON && t.kind == stringToken && string(r.textOf(t)) == string(debezium.DefaultPlaceholder):
		r.out = append(r.out, r.data[t.start:t.end]...)
	case c.Kind == value.Row && t.kind == '{' && r.readsTree:
		err = r.convertMembers(c)
	case c.Kind == value.Row && t.kind == '{':
		err = r.convertFields(c)
	case c.Kind == value.Array && t.kind == '[':
		err = r.convertArray(c.parts[0])
	case c.Kind == value.Map && t.kind == '{':
		err = r.convertMap(c.parts[0])
	case c.Kind == value.Map && r.readsTree:
		r.write("{}")
	case c.Kind == value.JSON && t.kind != '}' && t.kind != ']':
		err = r.copyJSON()
	case c.Kind == value.String && t.isContainer():
		err = r.convertToText()
	default:
		err = r.convertScalar(c, t)
	}
	if r.readsTree || r.isGuarded {
		r.at = int(t.last)
	}
	if err != nil && !errors.Is(err, errMalformed) && r.IgnoresErrors {
		r.out, err = append(r.out[:start], "null"...), nil
	}
	return err
}

// convertFields reads an object token by token. It ignores the members after as many as the row has fields, even if some were repeated.
func (r *Reader) convertFields(c *column) error {
	r.write("{")
	isFound, found := make([]bool, len(c.parts)), 0
	for t := r.advance(); t.kind != '}'; t = r.advance() {
		if t.kind == brokenToken {
			return errMalformed
		}
		i := -1
		if found < len(c.parts) {
			i = c.part(r.textOf(t))
			r.advance()
		}
		if i < 0 {
			r.at = int(r.token().last)
			continue
		}
		if err := r.writeField(c.parts[i], func() error { return r.convert(c.parts[i]) }); err != nil {
			return err
		}
		isFound[i], found = true, found+1
	}
	if found < len(c.parts) && r.FailsOnMissing {
		return r.missing(c.parts[slices.Index(isFound, false)])
	}
	r.write("}")
	return nil
}

// convertMembers reads an object of a tree, which has the last member of each name.
func (r *Reader) convertMembers(c *column) error {
	places := make([]int, len(c.parts))
	r.members(r.at, func(name []byte, at int) {
		if i := c.part(name); i >= 0 {
			places[i] = at
		}
	})
	r.write("{")
	for i, part := range c.parts {
		if places[i] == 0 && r.FailsOnMissing {
			return r.missing(part)
		} else if places[i] == 0 {
			continue
		}
		r.at = places[i]
		if err := r.writeField(part, func() error { return r.convert(part) }); err != nil {
			return err
		}
	}
	r.write("}")
	return nil
}

func (r *Reader) missing(c *column) error {
	return &Misfit{Problem: r.subject() + " lacks the field " + c.title(),
		Remedy: fmt.Sprintf("to read it as NULL, set '%s' = 'false'", r.optionName(missingOption))}
}

func (r *Reader) convertArray(item *column) error {
	r.write("[")
	for r.advance().kind != ']' {
		r.separate()
		if err := r.convert(item); err != nil {
			return err
		}
	}
	r.write("]")
	return nil
}

func (r *Reader) convertMap(item *column) error {
	start := len(r.out)
	var all entries[string]
	for t := r.advance(); t.kind != '}'; t = r.advance() {
		r.advance()
		if err := r.convert(item); err != nil {
			return err
		}
		all.put(string(r.textOf(t)), string(r.out[start:]))
		r.out = r.out[:start]
	}
	r.write("{")
	for _, name := range all.names {
		r.writeName(name)
		r.write(all.values[name])
	}
	r.write("}")
	return nil
}

// entries keeps the last value of each name, in the place of its first.
type entries[T any] struct {
	names  []string
	values map[string]T
}

func (e *entries[T]) put(name string, v T) {
	if e.values == nil {
		e.values = map[string]T{}
	}
	if _, exists := e.values[name]; !exists {
		e.names = append(e.names, name)
	}
	e.values[name] = v
}

// convertToText takes an object or an array.
func (r *Reader) convertToText() error {
	first := r.at
	if r.at = int(r.token().last); r.token().kind == brokenToken {
		return errMalformed
	}
	r.out = value.AppendQuoted(r.out, string(r.appendTree(nil, first)))
	return nil
}

// copyJSON writes a value as it is, if that is valid by the standard. It serves the type JSON, which Flink lacks.
func (r *Reader) copyJSON() error {
	start := r.token().start
	r.at = int(r.token().last)
	text := r.data[start:r.token().end]
	if !jsonscan.Valid(text) {
		return errMalformed
	}
	r.out = append(r.out, text...)
	return nil
}

// appendTree appends a valid value as Jackson prints it.
func (r *Reader) appendTree(b []byte, at int) []byte {
	t := r.tokens[at]
	if t.kind == stringToken {
		return appendJavaQuoted(b, string(r.textOf(t)))
	} else if !t.isContainer() {
		return append(b, r.treeText(t)...)
	}
	b = append(b, t.kind)
	var all entries[int]
	if t.kind == '{' {
		r.members(at, func(name []byte, at int) { all.put(string(name), at) })
	}
	for _, name := range all.names {
		b = append(r.appendTree(append(appendJavaQuoted(b, name), ':'), all.values[name]), ',')
	}
	for item := at + 1; t.kind == '[' && item < int(t.last); item = int(r.tokens[item].last) + 1 {
		b = append(r.appendTree(b, item), ',')
	}
	if b[len(b)-1] == ',' {
		b = b[:len(b)-1]
	}
	return append(b, r.tokens[t.last].kind)
}

func appendJavaQuoted(b []byte, text string) []byte {
	b = append(b, '"')
	for _, c := range []byte(text) {
		switch i := slices.Index([]byte(escapedBytes), c); {
		case i >= 0 && c != '/':
			b = append(b, '\\', escapeLetters[i])
		case c < ' ':
			b = fmt.Appendf(b, `\u%04X`, c)
		default:
			b = append(b, c)
		}
	}
	return append(b, '"')
}
