package console

// This file adds what package loss finds to the results of the requests that destroy something.

import (
	"strings"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/loss"
	"github.com/gregorhq/gregor/internal/service/monitor"
)

// maxLosses is how many losses a result describes. A change of a default can concern thousands of topics.
const maxLosses = 10

func surveyor(brokers *admin.Client) loss.Surveyor {
	return loss.Surveyor{Admin: brokers, Patience: timeout / 3}
}

func sentence(clause string) string { return strings.ToUpper(clause[:1]) + clause[1:] + "." }

// disclose warns of each loss, unless a command reverts all of it.
func (c *Change) disclose(report loss.Report) {
	c.Irreversible = c.Irreversible || report.Irreversible()
	for _, l := range report[:min(len(report), maxLosses)] {
		clauses := l.Clauses(loss.Does)
		if len(clauses) == 1 {
			continue
		}
		c.warn("%s", diagnose.Clip(strings.Join(convert(clauses, func(clause *string) string { return sentence(*clause) }), " "), 2*maxMessage))
	}
	if more := len(report) - maxLosses; more > 0 {
		c.warn("%s more %s records.", diagnose.Number(more), diagnose.Verb(more, "topic loses", "topics lose"))
	}
}

// offerUndo says how to undo a change, unless it was a dry run.
func (c *call) offerUndo(result *Change, brokers *admin.Client, report loss.Report) {
	if c.dryRun {
		return
	}
	undo := surveyor(brokers).Undo(c.ctx, report)
	result.Undo = undo.Line()
	if report.Irreversible() {
		result.Irreversible = undo.Losses.Irreversible()
	}
	for _, note := range undo.Notes {
		result.warn("%s", sentence(note))
	}
}

// destroy is like apply, for a change that loses something.
func (c *call) destroy(result Change, survey func(loss.Surveyor) loss.Report, change func(*admin.Client) error,
	shows func(*monitor.View) bool) (Change, error) {
	brokers, err := c.connect()
	if err != nil {
		return result, err
	}
	s := surveyor(brokers)
	s.Needs = c.topicNeeds
	report := survey(s)
	result.disclose(report)
	if result, err = c.apply(result, change, shows); err == nil {
		c.offerUndo(&result, brokers, report)
	}
	return result, err
}
