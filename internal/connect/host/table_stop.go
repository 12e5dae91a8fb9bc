package host

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
)

// AcceptOption is the option with which a user ends a TableStop. The worker knows the plugin of a TableSink by it.
var AcceptOption = connect.Option{
	Name: "iceberg.accept", Type: connect.ListOption, Importance: "LOW", DisplayName: "Accepted events",
	Doc: "The tokens of the events despite which tables continue. A task that stops prints the token. It fits no other event.",
}

// TableOption returns the option that names the table of one topic.
func TableOption(topic string) string { return "iceberg.topic." + topic + ".table" }

// TableStop is an event after which a table could go wrong, so that its user has to decide.
type TableStop struct {
	Reason string // a clause, such as "it was rolled back to commit 7"
	Event  string // tells this event from others, also from a later one of its kind; it stays the same while the task is stopped
	Risk   string // a clause that says what may repeat or be missing if the user accepts; empty if the sink cannot continue
}

// Check returns nil if there is no stop, or if the user has accepted it. Otherwise, its error is a *StoppedTable.
func (s *TableStop) Check(config connect.Config, state TableState) error {
	if s == nil {
		return nil
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q", state.Name, state.UUID, s.Event))
	token, accepted := fmt.Sprintf("%x", sum[:4]), config.List(AcceptOption.Name)
	if s.Risk != "" && slices.Contains(accepted, token) {
		return nil
	}
	return &StoppedTable{TableStop: *s, State: state, Token: token, accepted: accepted}
}

// StoppedTable is the error for a TableStop. Its message has the remedies.
type StoppedTable struct {
	TableStop
	State TableState
	Token string
	// Rebuild says how to get a new table, if another name is not enough.
	Rebuild string

	accepted []string // these must stay, since one table can have several stops
}

func (e *StoppedTable) Error() string {
	option := "iceberg.tables"
	if e.State.Topic != "" {
		option = TableOption(e.State.Topic)
	}
	rebuild := cmp.Or(e.Rebuild, fmt.Sprintf("set %s=%s_%s", option, e.State.Name, e.Token[:4]))
	text := fmt.Sprintf("table %s has stopped, because %s. To build a new table from the topic's beginning, %s",
		e.State.Name, e.Reason, rebuild)
	if e.Risk == "" {
		return text
	}
	return fmt.Sprintf("%s; to continue although %s, set %s", text, e.Risk, e.Acceptance())
}

// Acceptance returns the setting that accepts this stop, and those with other tokens.
func (e *StoppedTable) Acceptance(others ...string) string {
	return AcceptOption.Name + "=" + strings.Join(slices.Concat(e.accepted, []string{e.Token}, others), ",")
}
