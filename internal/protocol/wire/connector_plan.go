package wire

// "gregor apply" checks each query before it has changed anything. So it tells the worker what the cluster will have by then.

// QueryPlannedOption has Planned as JSON. Only a validation takes it.
const QueryPlannedOption = QueryAssignedPrefix + "planned"

// QueryFailedPhase is the value of QueryPhaseOption after a rebuild has failed.
const QueryFailedPhase = "failed"

// QueryExamplePath is where Kafka Connect's REST API answers the PUT of an ExampleRequest with an Example.
const QueryExamplePath = "/connector-plugins/" + QueryClass + "/example"

// Planned is the changes that come before that of a query.
type Planned struct {
	// Connectors has the configurations by name, and nil for a deleted one. That of a query is the result of its validation.
	Connectors map[string]map[string]string `json:"connectors,omitempty"`
	// Topics says for each whether it is compacted.
	Topics map[string]bool `json:"topics,omitempty"`
}

// ExampleRequest asks what the sources of change events will write to a topic.
type ExampleRequest struct {
	Topic   string  `json:"topic"` // its case need not be exact
	Planned Planned `json:"planned"`
}

// Example is a record as a source would write it for a row of a table. Its values are zeros. Topic is empty if no source has that table.
type Example struct {
	Topic string `json:"topic,omitempty"`
	Key   []byte `json:"key,omitempty"`
	Value []byte `json:"value,omitempty"`
	Types []byte `json:"types,omitempty"` // the header record.TypesHeader
	// Schemas has those that the key and the value refer to. Their ids begin at 1, and belong to no registry.
	Schemas []ExampleSchema `json:"schemas,omitempty"`
	// IsCompacted says how the source creates the topic.
	IsCompacted bool `json:"compacted,omitempty"`
	// Problem says why a source that may have the table could not tell.
	Problem string `json:"problem,omitempty"`
}

// ExampleSchema is a schema of an Example.
type ExampleSchema struct {
	Format string `json:"format"`
	Text   string `json:"text"`
}
