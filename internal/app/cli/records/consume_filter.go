package records

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/service/admin"
)

const decodeHint = "the records seem to have a schema: add --decode schema, so that the filter sees their fields"

// isFilterWrong reports whether the records so far show a mistake that fails the command.
func (c *consumption) isFilterWrong() bool { return !c.o.lenient && c.o.filter.Mistake() != "" }

func (c *consumption) filterMistake() string {
	if c.o.filter.NeedsSchemas() {
		return decodeHint
	}
	return command.Cell(c.o.filter.Mistake())
}

// checkFilter returns the error for a filter that is still wrong after the last record.
func (c *consumption) checkFilter() error {
	if !c.isFilterWrong() {
		return nil
	}
	message := "--where: " + c.filterMistake()
	if c.o.group != "" {
		message += "; the group will read these records again"
	}
	return errors.New(message + c.lenientAdvice())
}

// lenientAdvice names the override, unless the filter cannot be right for any record.
func (c *consumption) lenientAdvice() string {
	if c.o.filter.HasUnclearDate() {
		return ""
	}
	return "; if the filter is right, add --lenient to skip these records"
}

// warnEarly prints the hints of a command that may never reach its end.
func (c *consumption) warnEarly() {
	switch {
	case c.o.to != nil:
	case !c.isFilterWrong():
		c.reportHints()
	case c.o.group != "":
		c.hint("so far, " + c.filterMistake() +
			"; the group commits nothing until a record suits the filter" + c.lenientAdvice())
	default:
		c.hint("so far, " + c.filterMistake())
	}
}

// hint is like notice, but prints each text once.
func (c *consumption) hint(text string) {
	if !slices.Contains(c.hinted, text) {
		c.hinted = append(c.hinted, text)
		c.notice(text)
	}
}

func (c *consumption) reportHints() {
	if c.o.filter.NeedsSchemas() {
		c.hint(decodeHint)
	}
	for _, text := range c.o.filter.Hints() {
		c.hint(command.Cell(text))
	}
}

// reportFailures reports how many records the filter could not evaluate, so that a misspelt field does not go
// unnoticed.
func (c *consumption) reportFailures() {
	if c.isFilterWrong() {
		return // the command's error says it
	}
	missing, other := c.o.filter.Failures()
	for _, field := range slices.Sorted(maps.Keys(missing)) {
		c.notice(fmt.Sprintf("no %s in %s", command.Cell(field), command.Plural(missing[field], "record")))
	}
	for _, reason := range slices.Sorted(maps.Keys(other)) {
		c.notice(fmt.Sprintf("the filter failed for %s: %s", command.Plural(other[reason], "record"), command.Cell(reason)))
		c.hinted = append(c.hinted, command.Cell(reason))
	}
	c.reportHints()
}

// dropWithheld forgets the offsets that a wrong filter has kept from being committed, for partitions that the group has
// revoked. A later commit would move another member back.
func (c *consumption) dropWithheld(partitions map[string][]int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.withheld {
		return
	}
	for topic, numbers := range partitions { // any order
		for _, n := range numbers {
			delete(c.pending, admin.TopicPartition{Topic: topic, Partition: n})
		}
	}
}
