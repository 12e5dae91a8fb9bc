package host

import "github.com/gregorhq/gregor/connect"

// SourceFacts are what a table's records show of the pipeline that writes them.
type SourceFacts struct {
	Table        string `json:"table,omitempty"`         // in the database, such as public.orders
	HasEvents    bool   `json:"has_events,omitempty"`    // the sink unwraps change events
	HasDeletions bool   `json:"has_deletions,omitempty"` // one has arrived
	IsMisread    bool   `json:"is_misread,omitempty"`    // the sink has reported that the records are not rows
}

// SampleDatabase is in the change events of a Sample, but not in their rows.
const SampleDatabase = "sample_database"

// SampleTable names the columns of the table in a Sample. They hold integers.
type SampleTable struct{ Key, Others []string }

// Sample is what a source would write for the life of a row, before its transformations.
type Sample struct {
	Insert, Update, Delete []connect.SourceRecord
	OtherInsert            []connect.SourceRecord // of a row that differs in each column
	Truncate               []connect.SourceRecord
	// Settings make the source send each change of a row. Each has the form NAME=VALUE.
	Settings []string
	// Unfiltered is set if a filter can drop the update of a row that has passed it before. It is a setting without that filter.
	Unfiltered string
	// Refill are the settings with which the source copies everything again, to new topics.
	Refill []string
	// Unchecked names a part of the source that can drop records, and that the sample has not fully passed.
	Unchecked string
}

// Sampler makes a Sample without contact to the database.
type Sampler func(config connect.Config, table SampleTable) (Sample, error)

// Samplers has the samplers of sources that do not write Debezium's events, by class. Only init functions may change it.
var Samplers = map[string]Sampler{}
