package host

// SourceFacts are what a table's records show of the pipeline that writes them.
type SourceFacts struct{}
