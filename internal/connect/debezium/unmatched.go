package debezium

// An expression that hides a column does nothing once the column is renamed, or if it lacks the schema. The values would then be
// published, which cannot be undone. So each new definition of a table is checked before any of its rows becomes a record.

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
)

const unmatchedOption = "column.unmatched.handling.mode"

// protection is an expression of a mask or of column.exclude.list.
type protection struct {
	*regexp.Regexp
	option string
}

// text returns the expression as the user wrote it.
func (p protection) text() string {
	return strings.TrimSuffix(strings.TrimPrefix(p.String(), "(?i)^(?:"), ")$")
}

// separator matches the ways to write the dot between two names.
var separator = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\\\.|\[\.\]`) })

// shadowName matches the copy of a table that gh-ost or pt-online-schema-change fills.
var shadowName = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^_+(.+)_(?:gho|new)$`) })

// isFor reports whether the expression spells out the name of a table.
func (p protection) isFor(table string) bool {
	plain := separator().ReplaceAllString(strings.TrimPrefix(p.text(), "^"), ".")
	column, found := strings.CutPrefix(strings.ToLower(plain), strings.ToLower(table)+".")
	return found && column != "" && !strings.ContainsAny(column[:1], "*+?{") // in t.*, the dot is part of a pattern
}

func (c *Changes) protections() (all []protection) {
	excluded, _ := compileList(c.config["column.exclude.list"]) // NewFilter reports the error
	for _, expression := range excluded {
		all = append(all, protection{expression, "column.exclude.list"})
	}
	for _, m := range c.masks {
		for _, expression := range m.columns {
			all = append(all, protection{expression, m.option})
		}
	}
	return all
}

// CheckHidden returns an error if a table may have a column that the user means to hide, and that no expression matches.
// columns includes the excluded ones. The ancestors are as in a Definition.
func (c *Changes) CheckHidden(container, name string, columns, ancestors []string) error {
	protections, table := c.protections(), container+"."+name
	if len(protections) == 0 || Mode(c.config, unmatchedOption) == "ignore" {
		return nil
	}
	if original := shadowName().FindStringSubmatch(name); original != nil {
		if err := c.CheckRenamed(container+"."+original[1], table, columns); err != nil {
			return err
		}
	}
	names := append([]string{table}, ancestors...)
	hides := func(p protection, column string) bool {
		return slices.ContainsFunc(names, func(table string) bool { return p.MatchString(table + "." + column) })
	}
	visible := slices.DeleteFunc(slices.Clone(columns), func(column string) bool {
		return slices.ContainsFunc(protections, func(p protection) bool { return hides(p, column) })
	})
	earlier := c.columns[table]
	hasNewColumn := slices.ContainsFunc(visible, func(column string) bool { return !slices.Contains(earlier, column) })
	for _, p := range protections {
		isHidden := func(column string) bool { return hides(p, column) }
		wasHidden := func(column string) bool { return isHidden(column) && !slices.Contains(columns, column) }
		isMeant := func(column string) bool { return p.MatchString(name+"."+column) || p.MatchString(column) }
		if at := slices.IndexFunc(visible, isMeant); at >= 0 {
			return p.refuse(fmt.Sprintf("does not match %s.%s; use that full name", table, visible[at]))
		}
		matchesNothing := slices.ContainsFunc(names, p.isFor) && !slices.ContainsFunc(columns, isHidden)
		if matchesNothing || hasNewColumn && slices.ContainsFunc(earlier, wasHidden) {
			return p.refuse(fmt.Sprintf("is for a column that %s lacks; if it was renamed, match both names, as in %[1]s.(old|new)", table))
		}
	}
	c.columns[table] = columns
	return nil
}

func (p protection) refuse(reason string) error {
	return fmt.Errorf("stopped before publishing values that may be private: %s in %s %s; to continue regardless, set %s=ignore",
		p.text(), p.option, reason, unmatchedOption)
}
