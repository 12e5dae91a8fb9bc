package icebergsink

import (
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// sourceHistory is what change events have shown of their table. It is part of the ledger.
type sourceHistory struct {
	Table string `json:"table,omitempty"`
	// HasEvents and HasDeletions are as in host.SourceFacts.
	HasEvents    bool `json:"has_events,omitempty"`
	HasDeletions bool `json:"has_deletions,omitempty"`
	// Misread has the events of the misreadings that the table has taken.
	Misread []string `json:"misread,omitempty"`
	// Mixed names two tables whose rows can replace each other.
	Mixed []string `json:"mixed,omitempty"`

	last   *tableOrigin            // of the last record
	owners map[uint64]*tableOrigin // of some live keys
}

func (h sourceHistory) clone() sourceHistory {
	h.last, h.owners = nil, map[uint64]*tableOrigin{}
	return h
}

// sourceTable returns the table of a change event, or of a row that a transformation has unwrapped. Other values give "".
func sourceTable(value any) string {
	row, hasSchema := value.(*connect.Struct)
	if !hasSchema || !strings.HasSuffix(row.Schema.Name, ".Value") {
		return debezium.TableOf(value)
	}
	parts := strings.Split(row.Schema.Name, ".") // PREFIX.SCHEMA.TABLE.Value
	if len(parts) < 4 {
		return ""
	}
	return strings.Join(parts[len(parts)-3:len(parts)-1], ".")
}

func (t *table) resendRemedy() string {
	if t.source.Table == "" {
		return "have the source send these rows again"
	}
	return `send the rows again with "` + diagnose.Command("connector", "snapshot", host.SourceOf(t.topic), t.source.Table) + `"`
}

// describeSource adds what the records have shown of their source to the status of a table that exists.
func (t *table) describeSource(status *host.TableStatus) {
	h := t.ledger.Source
	status.Source = host.SourceFacts{Table: h.Table, HasEvents: h.HasEvents, HasDeletions: h.HasDeletions}
	status.Source.IsMisread = h.Misread != nil
	status.Warnings = append(status.Warnings, t.sourceWarnings()...)
}
