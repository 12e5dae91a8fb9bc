package diagnose

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
)

func (s *Snapshot) connector(c *Connector) *Problem {
	failed := slices.DeleteFunc(slices.Clone(c.Tasks), func(t Task) bool { return t.State != "FAILED" })
	about, path := Subject{"connector", c.Name}, "/connectors/"+url.PathEscape(c.Name)
	restart := Remedy{Text: "Remove the cause, and then restart what has failed.", Label: "Restart",
		Command: CommandFor("connector restart", c.Name),
		Request: &Request{"POST", "/connect" + path + "/restart?includeTasks=true&onlyFailed=true"}}
	var p *Problem
	switch {
	case c.State == "FAILED":
		p = s.problem("connector_failed", Critical, about, c.Name+" has ", "failed", "")
		p.Cause = sentence(c.Trace)
	case len(failed) == 0:
		return nil
	case len(failed) == 1:
		p = s.problem("connector_failed", Critical, about, c.Name+" has a ", "failed task", "")
		restart.Label = "Restart task"
	default:
		p = s.problem("connector_failed", Critical, about, c.Name+" has ", Count(len(failed), "failed task"), "")
		restart.Label = "Restart tasks"
	}
	if p.Cause == "" {
		p.Cause = fmt.Sprintf("Task %d: %s", failed[0].ID, taskSentence(failed[0].Trace))
		if n := len(c.Tasks) - len(failed); n > 0 {
			p.Cause += fmt.Sprintf(" %s %s not failed.", Count(n, "other task"), Verb(n, "has", "have"))
		}
	}
	p.remedy(restart)
	p.remedy(Remedy{Text: "Check the connector's settings.", Label: "See the connector", Link: path})
	return p
}

// taskSentence is like sentence, but has room for the remedies with which the messages of tasks end.
func taskSentence(message string) string {
	line, _, _ := strings.Cut(strings.TrimSpace(message), "\n")
	return strings.TrimSuffix(Clip(line, 2000), ".") + "."
}

// criticalTasks reports running tasks that lose data, or of whose tables some have stopped.
func (s *Snapshot) criticalTasks(c *Connector) *Problem {
	const mostNamed = 3
	var causes []string
	stopped := 0
	for _, t := range c.Tasks {
		stopped += t.StoppedTables
		for _, text := range t.Critical {
			if cause := taskSentence(text); !slices.Contains(causes, cause) {
				causes = append(causes, cause)
			}
		}
	}
	if len(causes) == 0 {
		return nil
	}
	if len(causes) > mostNamed {
		causes = append(causes[:mostNamed], "The connector's status has more.")
	}
	about, path := Subject{"connector", c.Name}, "/connectors/"+url.PathEscape(c.Name)
	p := s.problem("connector_loses_data", Critical, about, c.Name+" is ", "losing or overwriting data", "")
	if stopped > 0 {
		p = s.problem("connector_table_stopped", Critical, about, c.Name+" has ", Count(stopped, "stopped table"), "")
		p.remedy(Remedy{Text: "If you have removed the cause without changing a setting, restart the connector.", Label: "Restart",
			Command: CommandFor("connector restart", c.Name),
			Request: &Request{"POST", "/connect" + path + "/restart?includeTasks=true"}})
	}
	p.Cause = strings.Join(causes, " ")
	p.remedy(Remedy{Text: "Change the connector's settings as its status says.",
		Command: CommandFor("connector status", c.Name), Label: "See the connector", Link: path})
	return p
}

// noTasks reports a running connector without tasks. A task has no status until it has started, and it keeps trying to
// start while the other system refuses connections.
func (s *Snapshot) noTasks(c *Connector) *Problem {
	if c.State != "RUNNING" || len(c.Tasks) > 0 || s.Time.Sub(c.Changed) < taskStartTime {
		return nil
	}
	p := s.problem("connector_without_tasks", Warning, Subject{"connector", c.Name},
		c.Name+" has ", "no running tasks", "")
	p.Cause = "It copies no records. Its tasks may be unable to reach the other system, or it has found nothing to copy."
	p.remedy(Remedy{Text: "Check the connector's settings, and look for its name in the nodes' logs.",
		Label: "See the connector", Link: "/connectors/" + url.PathEscape(c.Name)})
	return p
}

// waitingTasks reports tasks that no worker has taken, or that do not get as far as running.
func (s *Snapshot) waitingTasks(c *Connector) *Problem {
	waiting := slices.DeleteFunc(c.Waiting(), func(t Task) bool { return t.Outage != "" }) // see connectorOutage
	if c.State != "RUNNING" || len(waiting) == 0 || s.Time.Sub(c.Changed) < taskStartTime {
		return nil
	}
	p := s.problem("connector_tasks_waiting", Warning, Subject{"connector", c.Name},
		c.Name+" has ", Count(len(waiting), "task")+" that "+Verb(len(waiting), "does", "do")+" not run", "")
	p.Cause = fmt.Sprintf("Task %d is %s and copies no records. It may be unable to reach the other system, or no node has taken it.",
		waiting[0].ID, strings.ToLower(waiting[0].State))
	p.remedy(Remedy{Text: "Look for the connector's name in the nodes' logs, remove the cause, and restart the connector.",
		Command: CommandFor("connector restart", c.Name), Label: "See the connector", Link: "/connectors/" + url.PathEscape(c.Name)})
	return p
}

// connectorOutage reports tasks that keep retrying an error, wait long for another system, or keep starting over.
func (s *Snapshot) connectorOutage(c *Connector) *Problem {
	stalled := slices.DeleteFunc(slices.Clone(c.Tasks), func(t Task) bool { return t.Outage == "" })
	if len(stalled) == 0 {
		return nil
	}
	p := s.problem("connector_outage", Warning, Subject{"connector", c.Name},
		c.Name+" has ", Count(len(stalled), "task")+" that "+Verb(len(stalled), "does", "do")+" not make progress", "")
	p.Cause = fmt.Sprintf("Task %d: %s", stalled[0].ID, sentence(stalled[0].Outage))
	p.remedy(Remedy{Text: "Remove the cause. The connector then continues by itself.",
		Command: CommandFor("connector status", c.Name), Label: "See the connector", Link: "/connectors/" + url.PathEscape(c.Name)})
	return p
}

// warnings returns the different warnings of the tasks, as sentences.
func (c *Connector) warnings() (causes []string) {
	for _, t := range c.Tasks {
		for _, warning := range t.Warnings {
			if cause := taskSentence(warning); !slices.Contains(causes, cause) {
				causes = append(causes, cause)
			}
		}
	}
	return causes
}

// connectorWarnings reports what the tasks of a connector have found to put data at risk.
func (s *Snapshot) connectorWarnings(c *Connector) *Problem {
	causes := c.warnings()
	if len(causes) == 0 {
		return nil
	}
	p := s.problem("connector_risks_data", Warning, Subject{"connector", c.Name}, c.Name+" may ", "lose or change data", "")
	p.Cause = strings.Join(causes, " ")
	p.remedy(Remedy{Text: "Remove the cause, and then restart the connector.",
		Command: CommandFor("connector status", c.Name), Label: "See the connector", Link: "/connectors/" + url.PathEscape(c.Name)})
	return p
}

// ignoredOptions reports a stored connector with options that a new one must not have.
func (s *Snapshot) ignoredOptions(c *Connector) *Problem {
	if len(c.Ignored) == 0 {
		return nil
	}
	p := s.problem("connector_ignores_options", Warning, Subject{"connector", c.Name},
		c.Name+" ", "ignores "+Count(len(c.Ignored), "option"), "")
	p.Cause = "Its records may not be what its configuration asks for. The option " + strings.Join(c.Ignored, ". The option ") + "."
	p.remedy(Remedy{Text: "Check that you can do without, and remove the options from the configuration.",
		Label: "See the connector", Link: "/connectors/" + url.PathEscape(c.Name)})
	return p
}

// mismatchedTables reports the tables of a source that have changed in ways that their records do not show.
func (s *Snapshot) mismatchedTables(c *Connector) *Problem {
	const mostNamed = 5
	if len(c.Mismatches) == 0 {
		return nil
	}
	subject := "Copies of the table " + c.Mismatches[0].Table
	if len(c.Mismatches) > 1 {
		subject = "Copies of " + Count(len(c.Mismatches), "table")
	}
	p := s.problem("connector_table_differs", Warning, Subject{"connector", c.Name}, subject+" of "+c.Name+" ", "may be wrong", "")
	var causes []string
	for _, m := range c.Mismatches[:min(len(c.Mismatches), mostNamed)] {
		causes = append(causes, m.Table+": "+m.Cause())
		for _, r := range m.Remedies(c.Name) {
			p.remedy(r)
		}
	}
	if len(c.Mismatches) > mostNamed {
		causes = append(causes, "The connector's status lists the other tables.")
	}
	p.Cause = strings.Join(causes, " ")
	dismissal := Dismissal(c.Name, c.Mismatches[0].Table)
	dismissal.Label, dismissal.Link = "See the connector", "/connectors/"+url.PathEscape(c.Name)
	p.remedy(dismissal)
	return p
}

// Dismissal returns the remedy for a source's table that cannot be compared.
func Dismissal(source, table string) Remedy {
	return Remedy{Text: "If a table is gone, has no unique key, or need not be equal, dismiss its warning.",
		Command: commandForAll("connector verify", []string{source, table}, "--dismiss")}
}

// Cause returns sentences that say why the copies may be wrong. The first begins in lower case.
func (m Mismatch) Cause() string {
	if m.Failure == "" || m.Obstacle != "" {
		return m.Reason + "."
	}
	return m.Reason + ". The connector has not repaired the topic: " + m.Failure + "."
}

// Remedies returns what makes the copies of a source's table equal again: one remedy for each sink.
func (m Mismatch) Remedies(source string) (remedies []Remedy) {
	if m.Unverifiable {
		text := "To copy " + m.Table + " again, stop the connector, delete the topic, reset the offsets, and resume it. " +
			"The connector must be set to copy existing data."
		return []Remedy{{Text: text, Command: CommandFor("connector offsets", source, "--reset")}}
	}
	if m.Gone { // only the Dismissal is left
		return nil
	}
	if m.Obstacle != "" {
		text := "Keep the topic and the copies of " + m.Table + " for now, because a repair could not fill them again: " + m.Obstacle +
			". Once that has changed, restart the connector."
		return []Remedy{{Text: text, Command: CommandFor("connector restart", source)}}
	}
	if m.Skipped {
		text := "Let the connector delete the rows that " + m.Table + " no longer has, now and at each later truncation."
		return []Remedy{{Text: text, Command: commandForAll("connector set", []string{source, "skipped.operations="})}}
	}
	if m.Rebuild && m.Failure != "" {
		text := "Stop the sinks of " + m.Table + ", delete its topic, drop their tables, and resume them. Then restart the connector."
		return []Remedy{{Text: text, Command: CommandFor("connector restart", source)}}
	}
	text := "Compare " + m.Table + " with its copies, and repair them."
	if m.Rebuild {
		text = "Stop the sinks of " + m.Table + ", delete its topic, drop their tables, and resume them. Then copy it again."
	}
	subjects := []string{source, m.Table}
	if len(m.Sinks) == 0 {
		return []Remedy{{Text: text, Command: commandForAll("connector verify", subjects, "--repair")}}
	}
	for _, sink := range m.Sinks {
		remedies = append(remedies, Remedy{Text: text, Command: commandForAll("connector verify", subjects, "--repair", "--sink", sink)})
	}
	return remedies
}
