package sql

// Feed is how the queries that write a topic are doing, directly or through other topics.
type Feed struct {
	Failure  string // empty unless one of them has failed
	Warnings []string
	Configs  []map[string]string // of those that write the topic itself
}
