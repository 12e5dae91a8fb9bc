package browse

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
)

// Without a schema, no single record shows that a filter is wrong: a field can be optional, or have several types. So a
// filter remembers what it has met, and the functions in this file judge it by all records so far.

// Mistake returns why the records so far show the filter to be wrong, and how to correct it, or "". That is the case if
// nothing has matched, and either no record could be evaluated or the filter misreads a field. A later record can
// clear it.
func (f *Filter) Mistake() string {
	switch {
	case f == nil:
		return ""
	case f.expression != nil:
		return f.expression.mistake()
	case f.matched || f.check.expression == "":
		return ""
	}
	return "no record contains this text: to compare a field, write " + f.check.expression +
		"; to search for the text, put it in double quotes"
}

// Hints returns the Mistake, or else the reasons why the matches may not be those that the user wants.
func (f *Filter) Hints() (hints []string) {
	if mistake := f.Mistake(); mistake != "" {
		return []string{mistake}
	}
	if f == nil || f.expression == nil {
		return nil
	}
	for _, c := range f.expression.inOrder {
		for _, hint := range []string{c.fit.mistake(), c.hint} {
			if hint != "" && !slices.Contains(hints, hint) {
				hints = append(hints, hint)
			}
		}
	}
	return hints
}

// Warnings returns the Failures as sentences, and the Hints that add to them.
func (f *Filter) Warnings() (all []string) {
	leftOut := func(n int64, reason string) {
		subject := fmt.Sprintf("%d records are", n)
		if n == 1 {
			subject = "1 record is"
		}
		all = append(all, subject+" left out: "+reason)
	}
	missing, other := f.Failures()
	for _, field := range slices.Sorted(maps.Keys(missing)) {
		leftOut(missing[field], "there is no "+field)
	}
	for _, reason := range slices.Sorted(maps.Keys(other)) {
		leftOut(other[reason], reason)
	}
	for _, hint := range f.Hints() {
		if other[hint] == 0 {
			all = append(all, hint)
		}
	}
	return all
}

// HasUnclearDate reports whether a date in the filter itself has proved unclear, so that other records would not help.
func (f *Filter) HasUnclearDate() bool {
	return f != nil && f.expression != nil && slices.ContainsFunc(f.expression.inOrder, func(c *comparison) bool {
		return c.constant[1-c.subject] && c.unclear[1-c.subject] != nil
	})
}

// NeedsSchemas reports whether the filter has no registry, and may have missed records that have a schema.
func (f *Filter) NeedsSchemas() bool {
	switch {
	case f == nil || f.decoder.Schemas != nil:
		return false
	case f.expression != nil:
		return f.expression.metEncoded
	}
	return f.check.encoded && !f.matched
}

// Refusal returns a *FilterError for the Mistake, or if no record has matched, and a comparison was refused for a record
// without a schema. Callers that cannot show Failures and Hints report it at the end.
func (f *Filter) Refusal() error {
	if mistake := f.Mistake(); mistake != "" {
		return &FilterError{Message: mistake}
	}
	if f == nil || f.expression == nil || f.expression.matched {
		return nil
	}
	return f.expression.refusal
}

func (e *expression) mistake() string {
	if e.matched {
		return ""
	}
	for _, c := range e.inOrder {
		if c.fit.certain && !c.fit.found {
			return c.fit.advice
		}
	}
	if !e.evaluated && e.firstFailure != "" {
		return "the filter failed for every record: " + e.firstFailure
	}
	for _, f := range e.absent {
		if f.advice != "" {
			return f.advice
		}
	}
	return ""
}

// noteFit records how a comparison has fared with the current record.
func (e *expression) noteFit(c *comparison, result ref.Val) {
	if _, isBool := result.(types.Bool); isBool && !e.misfits {
		c.fit.found = true
	}
	for _, unclear := range c.unclear {
		if result == unclear && c.fit.advice == "" {
			c.fit.advice, c.fit.certain = unclear.(error).Error(), true
		}
	}
}

// isInDoubt reports whether a record that cannot match must be evaluated anyway, because it could change the verdict.
func (e *expression) isInDoubt(value []byte) bool {
	if !e.evaluated {
		return bytes.Contains(value, e.needed)
	}
	for _, c := range e.inOrder {
		if c.fit.mistake() != "" {
			return true
		}
	}
	return len(e.absent) > 0 && e.mayNeedAbsent(value)
}

// noteFailure keeps the first failure, with advice. A tombstone has no fields, so it says nothing about the filter.
func (e *expression) noteFailure(reason string, isMissing bool) {
	if e.firstFailure != "" || e.value.data == nil && e.selects.value {
		return
	}
	key, lacksKey := strings.CutPrefix(reason, "no such key: ")
	switch {
	case isMissing:
		e.firstFailure = e.adviseOnField(reason)
		if !strings.Contains(e.text, "&&") {
			e.needed = []byte(reason[strings.LastIndexByte(reason, '.')+1:])
		}
	case lacksKey && e.namesHeader(key):
		e.firstFailure = e.adviseOnHeader(key)
	case lacksKey:
		e.firstFailure = reason + ": only JSON objects have fields; search for words, or test an optional field with has()"
	default:
		e.firstFailure = reason
	}
}

func (e *expression) adviseOnField(path string) string {
	advice := fmt.Sprintf("there is no %s: check its spelling, or if it is optional, ", path)
	if strings.Contains(e.text, path) {
		return advice + "write " + e.guarded("has("+path+")")
	}
	return advice + "test it with has()"
}

func (e *expression) adviseOnHeader(name string) string {
	return fmt.Sprintf("there is no header %q: check its spelling, or if it is optional, write %s",
		name, e.guarded(fmt.Sprintf("%q in headers", name)))
}

func (e *expression) namesHeader(name string) bool {
	isUsed := func(selector string) bool { return strings.Contains(e.text, "headers"+selector+name) }
	return isUsed(".") || isUsed(`["`) || isUsed("['")
}

// guarded returns the filter with a test before it. With alternatives, that would change its meaning.
func (e *expression) guarded(test string) string {
	if strings.Contains(e.text, "||") || strings.Contains(e.text, "?") {
		return test + " && before the condition on it"
	}
	return test + " && " + e.text
}
